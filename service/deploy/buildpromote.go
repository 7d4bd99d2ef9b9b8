package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// promote gives services the images that the stack in BuildOptions.From has built for its services of the same names.
func (d *imageBuilder) promote(ctx context.Context, builds []*imageBuild, isDryRun bool) error {
	from := d.Options.Build.From
	released, err := d.cluster.ReleasedBuilds(ctx, from)
	if err != nil {
		return fmt.Errorf("--images-from %s: %w", from, err)
	}
	sourceOf := func(b *imageBuild) endpoint.ReleasedBuild {
		return released.Images[from+strings.TrimPrefix(b.spec.Name, d.stack.Name)]
	}
	// The inputs include the names of base images, so they are comparable only with the other stack's names.
	for _, b := range builds {
		b.link()
		b.spec.TaskTemplate.ContainerSpec.Image = sourceOf(b).Image
	}
	builds = slices.DeleteFunc(builds, func(b *imageBuild) bool { return b.isInactive })
	isSameCode, differences := compareCheckouts(released.Checkout, d.stack.Checkout)
	for _, b := range builds {
		switch source := sourceOf(b); {
		case source.Image == "":
			return fmt.Errorf("release %d of stack %s has no built image for service %s: deploy these files to %[2]s first",
				released.Release, from, strings.TrimPrefix(b.spec.Name, d.stack.Name+"_"))
		case source.Record.Hash() == b.inputs:
		case source.Record.Options != "" && source.Record.Options != b.options:
			const text = "%s has other build arguments, another target or another Dockerfile (arguments here: %s)"
			differences = append(differences, fmt.Sprintf(text, b.key, b.optionNames()))
		case len(differences) == 0 && (!isSameCode || source.Record.Options == ""):
			differences = append(differences, b.key+" was built from other files or settings")
		}
	}
	if len(differences) > 0 {
		text := fmt.Sprintf("the images of stack %s differ from what this folder would build: %s", from, strings.Join(differences, "; "))
		if !d.Options.Build.AcceptsDifferences {
			return fmt.Errorf("%s. Add --yes to deploy them anyway", text)
		}
		d.warn(text)
	}
	if !isDryRun {
		d.emit(events.Notice(fmt.Sprintf("Using the images of release %d of stack %s", released.Release, from)))
	}
	d.stack.Source = cmp.Or(d.stack.Source, fmt.Sprintf("%s release %d", from, released.Release))
	promoted := map[string]endpoint.ReleasedBuild{}
	for _, b := range builds {
		source := sourceOf(b)
		if b.had != nil && b.plan.SameImages(source.IDs) {
			CopyBuiltImage(b.spec, *b.had)
			continue
		}
		if _, isDone := promoted[source.Image]; !isDone {
			if promoted[source.Image], err = d.promoteImage(ctx, b, source, isDryRun); err != nil {
				return fmt.Errorf("service %s cannot get its image from stack %s: %w", b.spec.Name, from, err)
			}
		}
		b.usePromoted(promoted[source.Image])
	}
	return nil
}

func (d *imageBuilder) promoteImage(ctx context.Context, b *imageBuild, source endpoint.ReleasedBuild, isDryRun bool) (endpoint.ReleasedBuild, error) {
	if isDryRun {
		source.Image = api.BuildRepository(d.stack.Name, b.spec.Name) + planner.PlannedTag
		return source, nil
	}
	return d.cluster.PromoteImage(ctx, endpoint.Promotion{BuildSubject: b.subject, From: d.Options.Build.From, Image: source.Image})
}

// usePromoted sets an image in the service's spec, with the platforms that it was built for.
func (b *imageBuild) usePromoted(image endpoint.ReleasedBuild) {
	b.options, b.plan.Platforms = image.Record.Options, nil
	for _, receipt := range image.Record.Receipts {
		b.plan.Platforms = append(b.plan.Platforms, receipt.Platform)
	}
	b.use(image.Image, image.Record.Inputs, image.Record.Receipts)
}

// optionNames lists the build arguments without their values, which may be secret, and the target.
func (b *imageBuild) optionNames() string {
	names := slices.Sorted(maps.Keys(b.Args))
	if b.Target != "" {
		names = append(names, "target "+b.Target)
	}
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// compareCheckouts reports whether two checkouts are known to have the same code. Their build contexts may still differ in
// files that git ignores.
func compareCheckouts(released, here api.Checkout) (isSameCode bool, differences []string) {
	switch {
	case released.Commit == "" || here.Commit == "":
		return false, nil
	case !strings.HasPrefix(here.Commit, released.Commit):
		return false, []string{fmt.Sprintf("they are from commit %s, not %s", api.ShortCommit(released.Commit), api.ShortCommit(here.Commit))}
	}
	return released.State == api.CheckoutClean && here.State == api.CheckoutClean, nil
}
