package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"shoal/cli/buildcontext"
	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/registry"
	"shoal/internal/api"
	"shoal/internal/secret"
)

func buildFlags() flags.Set { return append(rebuildFlags(), buildAllFlag()) }

func buildAllFlag() *flags.Flag {
	return flags.Bool("build", "", "Build services with a build section even if they name an image")
}

// rebuildFlags have an image built although its files have not changed.
func rebuildFlags() flags.Set {
	return flags.Set{
		flags.Bool("no-cache", "", "Do not use cache when building images"),
		flags.Bool("pull", "", "Always attempt to pull newer base images when building"),
	}
}

// largeContext is the size from which a context most likely has files that its author did not mean.
const largeContext = 500 << 20

// imageBuild is the image of one service.
type imageBuild struct {
	*compose.Build
	spec    *swarm.ServiceSpec
	subject api.BuildSubject
	files   *buildcontext.Context
	// filesName is the first service that is built from these files, so that a node gets them once.
	filesName string
	inputs    string
	plan      api.BuildPlan
	// had is the service's present spec, if it runs the image that a deployment built for it.
	had *swarm.ServiceSpec
}

// current reports whether the service's present image was built from the same inputs, and still exists. The leader's
// word counts, and not the service's label, which everybody who may update the service can write.
func (b *imageBuild) current() bool {
	return b.had != nil && b.plan.Inputs == b.inputs && b.plan.Held && !b.NoCache && !b.Pull
}

// use puts an image into the spec.
func (b *imageBuild) use(image, inputs string, receipts []api.BuildReceipt) {
	var platforms []swarm.Platform
	for _, platform := range b.plan.Platforms {
		system, arch := api.SplitPlatform(platform)
		platforms = append(platforms, swarm.Platform{OS: system, Architecture: arch})
	}
	_, tag := api.SplitImage(image)
	setBuilt(b.spec, image, api.BuildRecord{Inputs: inputs, Tag: tag, Receipts: receipts}.String(), platforms)
}

// setBuilt sets all that a build decides of a spec.
func setBuilt(spec *swarm.ServiceSpec, image, record string, platforms []swarm.Platform) {
	spec.TaskTemplate.ContainerSpec.Image, spec.TaskTemplate.Placement.Platforms = image, platforms
	spec.Labels[compose.LabelImage], spec.Labels[api.BuildInputsLabel] = image, record
}

// keep leaves the service its present image.
func (b *imageBuild) keep(receipts []api.BuildReceipt) {
	inputs := b.inputs
	if record := api.BuildRecordOf(b.had.Labels); record.Hash() == inputs {
		inputs = record.Inputs // with the mark of a build without the cache
	}
	b.use(b.had.Labels[compose.LabelImage], inputs, receipts)
	keepImage(b.spec, *b.had)
}

// runsPlannedBuild reports whether a spec has the image that a deployment built for it, and that the plan describes.
// The service may have changed between the requests for the two.
func runsPlannedBuild(spec *swarm.ServiceSpec, plan api.BuildPlan) bool {
	c := spec.TaskTemplate.ContainerSpec
	return c != nil && api.IsBuilt(c.Image) && c.Image == spec.Labels[compose.LabelImage] && (plan.Image == "" || plan.Image == c.Image)
}

// build builds the images of services that have a build section, and puts them into their specs.
func (d *deployment) build(ctx context.Context, in command.Input) error {
	builds, err := d.builds(ctx, in)
	if err != nil {
		return err
	}
	for _, b := range builds {
		if b.current() {
			b.keep(b.plan.Receipts)
			fmt.Fprintf(d.Out, "Building service %s: nothing has changed\n", b.spec.Name)
		} else if err := d.buildImage(ctx, b, in.Bool("quiet")); err != nil {
			return fmt.Errorf("failed to build service %s: %w", b.spec.Name, err)
		}
	}
	return nil
}

// planBuilds is build without building. It returns notes for the services that would be built, by name.
func (d *deployment) planBuilds(ctx context.Context, in command.Input) (map[string]string, error) {
	builds, err := d.builds(ctx, in)
	notes := map[string]string{}
	for _, b := range builds {
		if b.current() {
			b.keep(b.plan.Receipts)
			continue
		}
		b.use(api.BuildRepository(d.stack.Name, b.spec.Name)+":to-be-built", b.inputs, nil)
		notes[b.spec.Name] = fmt.Sprintf("is built from %s (%s) for %s", b.Context, units.BytesSize(float64(b.files.Bytes)), strings.Join(b.plan.Platforms, ", "))
		if b.had != nil {
			notes[b.spec.Name] += "; if that gives the same image, tasks stay"
		}
	}
	return notes, err
}

// builds reads what the services are built from, and asks the cluster what it has of them.
func (d *deployment) builds(ctx context.Context, in command.Input) ([]*imageBuild, error) {
	builds, err := d.wantedBuilds(in)
	if err != nil || len(builds) == 0 {
		return nil, err
	}
	first := map[[2]string]*imageBuild{} // by directory and ignore file
	for _, b := range builds {
		key := [2]string{b.Context, buildcontext.IgnoreFile(b.Context, b.File)}
		if err := d.readBuild(ctx, b, first[key], key[1]); err != nil {
			return nil, d.stack.ErrorAt("build", b.spec.Name, "service %s cannot be built: %v", b.spec.Name, err)
		}
		first[key] = cmp.Or(first[key], b)
	}
	services, err := d.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: ofStack(d.stack.Name)})
	if err != nil {
		return nil, err
	}
	for _, b := range builds {
		if b.plan, err = d.askBuildPlan(ctx, api.BuildQuestion{BuildSubject: b.subject, Platforms: b.Platforms}); err != nil {
			return nil, d.stack.ErrorAt("build", b.spec.Name, "service %s cannot be built: %s", b.spec.Name, d.Explain(err))
		}
		if len(b.plan.Skipped) > 0 {
			d.Warn([]string{fmt.Sprintf("%s is not built for %s: no node could run that", b.spec.Name, strings.Join(b.plan.Skipped, ", "))})
		}
		for _, s := range services {
			if s.Spec.Name == b.spec.Name && runsPlannedBuild(&s.Spec, b.plan) {
				b.had = &s.Spec
			}
		}
	}
	return builds, nil
}

// wantedBuilds returns the services to build, and warns of build sections that are ignored.
func (d *deployment) wantedBuilds(in command.Input) (builds []*imageBuild, wrong error) {
	noFiles := d.Visitor != nil || d.stack.Source != "" && d.Checkout == nil // an artifact could name any directory of the user
	for i := range d.stack.Services {
		s := &d.stack.Services[i]
		switch name := s.Spec.Name; {
		case s.Build == nil:
		case s.Build.Ignored != "" && !in.Bool("build"):
			d.Warn([]string{s.Build.Ignored})
		case d.Visitor != nil:
			wrong = errors.Join(wrong, d.stack.ErrorAt("build", name, "service %s cannot be built from here, where there are no files: name an image, or use \"shoal stack deploy\"", name))
		case noFiles:
			wrong = errors.Join(wrong, d.stack.ErrorAt("build", name, "service %s cannot be built: %s has no files to build from", name, d.stack.Source))
		case s.Build.Refused != nil:
			wrong = errors.Join(wrong, s.Build.Refused)
		default:
			s.Build.NoCache, s.Build.Pull = s.Build.NoCache || in.Bool("no-cache"), s.Build.Pull || in.Bool("pull")
			subject := api.BuildSubject{Stack: d.stack.Name, Service: name, Constraints: s.Spec.TaskTemplate.Placement.Constraints}
			builds = append(builds, &imageBuild{Build: s.Build, spec: &s.Spec, subject: subject})
		}
	}
	return builds, wrong
}

// readBuild reads the Dockerfile and the context. same is an earlier build with this context, or nil.
func (d *deployment) readBuild(ctx context.Context, b, same *imageBuild, ignoreFile string) (err error) {
	if info, err := os.Stat(b.Context); err != nil || !info.IsDir() {
		return fmt.Errorf("its context %s is no directory", b.Context)
	}
	if b.File != "" {
		text, err := readBuildInput(b.File)
		if err != nil {
			return err
		}
		b.Dockerfile = string(text)
	}
	size := len(b.Dockerfile)
	for _, secret := range b.Secrets {
		size += len(secret)
	}
	if size > api.MaxBuildInput {
		return fmt.Errorf("its Dockerfile and secrets have more than %s together", units.BytesSize(api.MaxBuildInput))
	}
	if same != nil {
		b.files, b.filesName = same.files, same.filesName
	} else {
		if b.files, err = buildcontext.Read(ctx, b.Context, ignoreFile); err != nil {
			return err
		}
		if b.filesName = b.spec.Name; b.files.Bytes > largeContext {
			d.Warn([]string{fmt.Sprintf("the context of %s has %s, most of it in %s: %s can leave out what the image does not need",
				b.spec.Name, units.BytesSize(float64(b.files.Bytes)), b.files.Largest(), ignoreFile)})
		}
	}
	b.inputs = b.files.Inputs(b.BuildOptions, b.Platforms)
	return nil
}

// readBuildInput reads a Dockerfile or secret, but only one byte more than a build accepts.
func readBuildInput(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, api.MaxBuildInput+1))
}

// buildImage builds a service for each of its platforms. The tag is new, so that no other revision's image
// loses its name.
func (d *deployment) buildImage(ctx context.Context, b *imageBuild, quiet bool) (err error) {
	r := api.BuildRequest{
		BuildSubject: b.subject, BuildOptions: b.BuildOptions, Tag: api.NewBuildTag(), NewTag: true, Context: b.filesName,
		Platforms: b.Platforms, NoCache: b.NoCache, Pull: b.Pull, Secrets: secret.MapValues(b.Secrets, secret.NewBytes),
	}
	if r.Logins, err = d.buildLogins(ctx, b); err != nil {
		return err
	}
	var ids []string
	var receipts []api.BuildReceipt
	for _, r.Platform = range b.plan.Platforms {
		result, err := d.runBuild(ctx, r, b.files, quiet)
		if err != nil {
			return err
		}
		r.Tag, r.NewTag = cmp.Or(result.Tag, r.Tag), false // all platforms share one name
		ids = append(ids, result.ID)
		if result.Receipt.ID != "" {
			receipts = append(receipts, result.Receipt)
		}
	}
	if len(receipts) < len(ids) { // a leader of an earlier release gives none
		receipts = nil
	}
	if b.had != nil && b.plan.SameImages(ids) { // no file changed that the image has
		b.keep(receipts)
		return nil
	}
	inputs := b.inputs
	if b.NoCache || b.Pull {
		inputs += "+" + r.Tag
	}
	b.use(r.Image(), inputs, receipts)
	return nil
}

// buildLogins returns the registries of a build's base images, with the user's credentials if they are to be sent.
func (d *deployment) buildLogins(ctx context.Context, b *imageBuild) (map[string]secret.Value, error) {
	logins := map[string]secret.Value{}
	for _, image := range buildcontext.BaseImages(b.Dockerfile, b.Args) {
		auth := ""
		if d.auth {
			var err error
			if auth, err = registry.Auth(ctx, image); err != nil {
				return nil, err
			}
		}
		logins[api.ImageHost(image)] = secret.New(withSecret(auth))
	}
	return logins, nil
}
