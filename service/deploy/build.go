package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/imagerefs"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/buildcontext"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/gitcontext"
)

// BuildOptions controls how images are built for services that have a build section in the Compose file. The
// builds run on nodes of the cluster.
type BuildOptions struct {
	// ReadFiles allows the deployment to read build contexts from the local file system and to send them to the cluster.
	// Set it only if the author of the Compose file may see these files. Without it, services must name an image.
	ReadFiles bool
	// All builds every service with a build section. Without it, a service that also names an image is built only under
	// compose.ComposeSemantics, and only if its pull_policy does not ask for the registry's image.
	All bool
	// OnlyWithSource keeps All from building a service that names an image, and whose Dockerfile does not exist.
	OnlyWithSource bool
	// Always runs a build even if its files have not changed, so that it uses the base images that the node has now. If the
	// build cache gives the same image, the tasks stay.
	Always bool
	// Never builds nothing. A service keeps the image that was last built for it, or else runs the image that it names.
	Never bool
	// From names a stack whose current successful release provides the images, so that nothing is built. Images from another
	// commit or with other build arguments are refused, unless AcceptsDifferences is set.
	From               string
	AcceptsDifferences bool
	// Keep names services that keep their image if they are deployed, unless Always or compose.Build.Again is set.
	// BuildOutdated reports those whose files have changed.
	Keep []string
	// FetchGit fetches the build contexts that are git repositories. The default is gitcontext.Local.
	FetchGit gitcontext.Fetcher
	// MayBeUnfetched lists the absolute paths of submodules and Git LFS files that a build may use although they could not
	// be fetched. A build that uses any other such path is refused.
	MayBeUnfetched []string
	// NoCache and Pull force an image to be rebuilt even if its source files have not changed. NoCache builds
	// without the build cache, and Pull fetches newer base images.
	NoCache, Pull bool
}

// Build builds the images of a stack without deploying it. It returns a copy of the stack whose specs have these images.
// Deploy builds images itself, so most callers do not need Build.
func (d Deployer) Build(ctx context.Context, stack *compose.Stack, options Options) (*compose.Stack, error) {
	run, err := d.newDeployment(stack, options)
	if err != nil {
		return nil, err
	}
	run.sendNumber()
	if err := run.builder().build(ctx); err != nil {
		return nil, err
	}
	for i := range run.stack.Services {
		run.stack.Services[i].Build = nil
	}
	return run.stack, nil
}

// CopyBuiltImage copies the built image, its platforms and its build labels into a service spec. The source
// is a spec that Deployer.Build has returned.
func CopyBuiltImage(to *swarm.ServiceSpec, from swarm.ServiceSpec) {
	setBuilt(to, from.TaskTemplate.ContainerSpec.Image, from.Labels[api.BuildInputsLabel], from.TaskTemplate.Placement.Platforms)
}

// imageBuilder has nodes build the images of a stack, and puts the images into the stack's specs.
type imageBuilder struct {
	*deployment
	// beforeBuilding, if it is not nil, is called before the first image is built.
	beforeBuilding func(context.Context, []*imageBuild) error
	// beforeRebuild, if set, is called before each build for a service that is already deployed.
	beforeRebuild func()
}

func (d *deployment) builder() *imageBuilder { return &imageBuilder{deployment: d} }

// imageBuild describes the image build for one service.
type imageBuild struct {
	*compose.Build
	key     string // the service's name in the Compose file
	spec    *swarm.ServiceSpec
	subject api.BuildSubject
	// names lists the image names (imagerefs.Key) that mean this build in other services and their Dockerfiles.
	names []string
	// owner is set if the service only names the image that the owner's build section describes.
	owner *imageBuild
	// isInactive is set if the service is not deployed, and its image is only the base of other builds.
	isInactive bool

	files     *buildcontext.Context
	filesName string // the name under which nodes cache the files
	// images and bases say what replaces a name in the Dockerfile: another image, or the build of another service.
	images map[string]string
	bases  map[string]*imageBuild
	// recipe is the hash of the inputs before names are replaced, and inputs is the hash afterwards.
	recipe, inputs string
	// options is the value for api.BuildRecord.Options.
	options string

	plan api.BuildPlan
	// had is the service's current spec, if the service runs the image that a deployment built for it. After a
	// rename, it is the spec under the former name.
	had *swarm.ServiceSpec
	// deployed is the service's current spec with any image, or nil.
	deployed *swarm.ServiceSpec
	// ids lists the IDs of the image that the service gets.
	ids []string
}

func (b *imageBuild) imageOptions() imagerefs.Options {
	return imagerefs.Options{Args: b.Args, Target: b.Target, Contexts: slices.Collect(maps.Keys(b.Additional))}
}

// sameRecipe reports whether two builds have the same inputs and options.
func (b *imageBuild) sameRecipe(other *imageBuild) bool {
	sameSecret := func(x, y secret.Bytes) bool { return bytes.Equal(x.Reveal(), y.Reveal()) }
	return b.recipe == other.recipe && b.NoCache == other.NoCache && b.Pull == other.Pull &&
		maps.Equal(b.images, other.images) && maps.Equal(b.bases, other.bases) && maps.EqualFunc(b.Secrets, other.Secrets, sameSecret)
}

// link writes the final image names into the Dockerfile. All bases must have their images by then. A tag never moves, so
// the inputs change exactly when a base does.
func (b *imageBuild) link() {
	images := map[string]string{}
	maps.Copy(images, b.images)
	for name, base := range b.bases {
		images[name] = base.spec.TaskTemplate.ContainerSpec.Image
	}
	b.inputs = b.recipe
	b.options = api.BuildInputs(api.BuildOptions{Dockerfile: strings.ReplaceAll(b.Dockerfile, "\r\n", "\n"), Args: b.Args, Target: b.Target}, nil, nil)
	if len(images) > 0 {
		b.Dockerfile = imagerefs.Replace(b.Dockerfile, b.imageOptions(), images)
		b.inputs = b.files.Inputs(b.BuildOptions, b.Platforms)
	}
}

// current reports whether the service's current image was built from the same inputs and still exists. It
// relies on the leader's answer and not on the service's label, because anyone who may update the service can
// write that label.
func (b *imageBuild) current() bool {
	return b.had != nil && b.plan.Inputs == b.inputs && b.plan.Held && !b.isForced()
}

// isForced reports whether the build runs even with the same inputs, and may then give another image.
func (b *imageBuild) isForced() bool { return b.Again || b.NoCache || b.Pull }

// use sets a built image in the service's spec.
func (b *imageBuild) use(image, inputs string, receipts []api.BuildReceipt) {
	var platforms []swarm.Platform
	for _, platform := range b.plan.Platforms {
		system, arch := api.SplitPlatform(platform)
		platforms = append(platforms, swarm.Platform{OS: system, Architecture: arch})
	}
	_, tag := api.SplitImage(image)
	setBuilt(b.spec, image, api.BuildRecord{Inputs: inputs, Tag: tag, Receipts: receipts, Options: b.options}.String(), platforms)
}

// setBuilt sets all fields of a service spec that a build determines: the image, the platforms and the build labels.
func setBuilt(spec *swarm.ServiceSpec, image, record string, platforms []swarm.Platform) {
	spec.TaskTemplate.ContainerSpec.Image, spec.TaskTemplate.Placement.Platforms = image, platforms
	spec.Labels[compose.LabelImage], spec.Labels[api.BuildInputsLabel] = image, record
}

// keep makes the service keep its current image.
func (b *imageBuild) keep(receipts []api.BuildReceipt) {
	inputs := b.inputs
	if record := api.BuildRecordOf(b.had.Labels); record.Hash() == inputs {
		inputs = record.Inputs     // The recorded inputs include the suffix that marks a build without the cache.
		b.options = record.Options // A label without options stays as it is.
	}
	b.use(b.had.Labels[compose.LabelImage], inputs, receipts)
	planner.KeepImage(b.spec, *b.had)
}

// share gives the service the image of another build with the same inputs. If it already runs that image under another
// name, it keeps the name, so that its tasks stay.
func (b *imageBuild) share(source *imageBuild) {
	record := api.BuildRecordOf(source.spec.Labels)
	if b.had != nil && b.plan.SameImages(source.ids) {
		b.keep(record.Receipts)
		return
	}
	b.use(source.spec.TaskTemplate.ContainerSpec.Image, record.Inputs, record.Receipts)
}

// runsPlannedBuild reports whether a spec uses the image that a deployment built for the service, and whether
// the build plan describes that same image. The spec and the plan come from separate requests, and the
// service may have changed between them.
func runsPlannedBuild(spec *swarm.ServiceSpec, plan api.BuildPlan) bool {
	c := spec.TaskTemplate.ContainerSpec
	return c != nil && api.IsBuilt(c.Image) && c.Image == spec.Labels[compose.LabelImage] && (plan.Image == "" || plan.Image == c.Image)
}

// build builds the images of services that have a build section, and sets the images in the specs of all services that
// use them.
func (d *imageBuilder) build(ctx context.Context) error {
	return d.setImages(ctx, false, func(b *imageBuild) error {
		if b.deployed != nil && d.beforeRebuild != nil {
			d.beforeRebuild()
		}
		if err := d.buildImage(ctx, b); err != nil {
			return fmt.Errorf("failed to build service %s: %w", b.spec.Name, err)
		}
		return nil
	}, func(b, source *imageBuild) {
		if b == source {
			d.emit(BuildSkipped{Service: b.spec.Name})
		}
	})
}

// planBuilds finds out which images would be built, without building them. It returns a note for each service
// that would get such an image, keyed by service name.
func (d *imageBuilder) planBuilds(ctx context.Context) (map[string]string, error) {
	notes := map[string]string{}
	err := d.setImages(ctx, true, func(b *imageBuild) error {
		b.use(api.BuildRepository(d.stack.Name, b.spec.Name)+planner.PlannedTag, b.inputs, nil)
		notes[b.spec.Name] = b.note()
		return nil
	}, func(b, source *imageBuild) {
		if notes[source.spec.Name] != "" {
			notes[b.spec.Name] = "gets the image that is built for " + source.spec.Name
		}
	})
	for _, s := range d.stack.Services {
		if from := d.Options.Build.From; from != "" && strings.HasSuffix(s.Spec.Labels[compose.LabelImage], planner.PlannedTag) {
			notes[s.Spec.Name] = "gets its image from stack " + from
		}
	}
	return notes, err
}

// note describes a build in a plan.
func (b *imageBuild) note() string {
	note := fmt.Sprintf("is built from %s (%s) for %s", b.Context, units.BytesSize(float64(b.files.Bytes)), strings.Join(b.plan.Platforms, ", "))
	for _, name := range slices.Sorted(maps.Keys(b.bases)) {
		note += ", with the image of " + b.bases[name].spec.Name
	}
	if b.had != nil {
		note += "; if the build produces the same image, the tasks are not replaced"
	}
	return note
}

// setImages gives each service that uses a build its image. It calls build once for each image that does not exist yet,
// bases first. It calls reused for the other services, with the build that their image comes from.
func (d *imageBuilder) setImages(ctx context.Context, isDryRun bool, build func(*imageBuild) error, reused func(b, source *imageBuild)) error {
	wanted, err := d.wantedBuilds()
	if err != nil {
		return err
	}
	inactive := d.inactiveBuilds()
	if wanted = d.withOwners(wanted, inactive); len(wanted) == 0 {
		if d.Options.Build.From != "" {
			d.warn("--images-from has no effect, because none of these services has a build section")
		}
		return nil
	}
	if d.Options.Build.Never {
		services, err := d.servicesWithImages(ctx)
		if err != nil {
			return err
		}
		return d.keepEarlierBuilds(wanted, services)
	}
	reader := &buildReader{
		imageBuilder: d,
		isDryRun:     isDryRun,
		candidates:   slices.Concat(wanted, inactive),
		contexts:     map[[2]string]*namedFiles{},
		checkouts:    map[[3]string]checkout{},
	}
	defer reader.removeCheckouts()
	builds, err := reader.readAll(ctx, wanted)
	if err != nil {
		return err
	}
	services, err := d.askBuildPlans(ctx, builds)
	if err != nil {
		return err
	}
	if d.Options.Build.From != "" {
		return d.promote(ctx, builds, isDryRun)
	}
	for _, group := range buildGroups(builds) {
		for _, b := range group {
			b.link()
		}
		group = slices.DeleteFunc(group, d.keepOutdated)
		if len(group) == 0 {
			continue
		}
		d.inheritImage(ctx, group, services)
		if before := d.beforeBuilding; before != nil && !slices.ContainsFunc(group, (*imageBuild).current) {
			d.beforeBuilding = nil
			if err := before(ctx, builds); err != nil {
				return err
			}
		}
		if err := setImageOfGroup(group, build, reused); err != nil {
			return err
		}
	}
	return nil
}

// setImageOfGroup gives an image to services with the same build. It builds only if none of them has the image already.
func setImageOfGroup(group []*imageBuild, build func(*imageBuild) error, reused func(b, source *imageBuild)) error {
	var source *imageBuild
	for _, b := range group {
		if b.current() {
			b.ids = b.plan.IDs
			b.keep(b.plan.Receipts)
			reused(b, b)
			source = cmp.Or(source, b)
		}
	}
	if source == nil {
		source = serviceToBuild(group)
		if err := build(source); err != nil {
			return err
		}
	}
	for _, b := range group {
		if b != source && !b.current() {
			b.share(source)
			reused(b, source)
		}
	}
	return nil
}

// askBuildPlans asks the cluster for which platforms each image is needed, and which images it already has. It returns
// the result of servicesWithImages.
func (d *imageBuilder) askBuildPlans(ctx context.Context, builds []*imageBuild) (services []swarm.Service, _ error) {
	requests := []func() error{func() (err error) {
		services, err = d.servicesWithImages(ctx)
		return err
	}}
	failures := make([]error, len(builds))
	for i, b := range builds {
		requests = append(requests, func() error {
			b.plan, failures[i] = d.cluster.PlanBuild(ctx, b.question())
			return nil
		})
	}
	if err := client.Together(requests...); err != nil {
		return nil, err
	}
	for i, b := range builds {
		name := b.spec.Name
		err := buildError(failures[i])
		if errors.As(err, &transient{}) { // Retries print warnings, so they run one after another.
			b.plan, err = d.askBuildPlan(ctx, b.question())
		}
		switch {
		case err != nil && b.owner != nil && ctx.Err() == nil:
			// No node of this service can build. Like any service that names an image, it waits for a node that can run it.
			b.plan = api.BuildPlan{Platforms: b.owner.plan.Platforms}
		case err != nil:
			return nil, d.stack.ErrorAt("build", name, "service %s cannot be built: %s", name, d.explain(err))
		}
		if len(b.plan.Skipped) > 0 {
			d.warnOfFiles(fmt.Sprintf("%s is not built for %s: no node could run an image for that platform", name, strings.Join(b.plan.Skipped, ", ")))
		}
		for _, s := range services {
			if s.Spec.Name == name {
				b.deployed = &s.Spec
			}
			if s.Spec.Name == name && runsPlannedBuild(&s.Spec, b.plan) {
				b.had = &s.Spec
			}
		}
	}
	return services, nil
}

func (b *imageBuild) question() api.BuildQuestion {
	return api.BuildQuestion{BuildSubject: b.subject, Platforms: b.Platforms}
}

// buildImage builds a service's image for each of its platforms. It uses a new tag, so that the image of
// another revision does not lose its tag.
func (d *imageBuilder) buildImage(ctx context.Context, b *imageBuild) (err error) {
	r := api.BuildRequest{
		BuildSubject: b.subject, BuildOptions: b.BuildOptions, NewTag: true, Context: b.filesName,
		Platforms: b.Platforms, NoCache: b.NoCache, Pull: b.Pull, Secrets: b.Secrets,
	}
	if r.Logins, err = d.buildLogins(ctx, b); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(b.bases)) {
		r.Bases = append(r.Bases, api.ImageCopy{Name: b.bases[name].spec.TaskTemplate.ContainerSpec.Image})
	}
	var receipts []api.BuildReceipt
	for _, r.Platform = range b.plan.Platforms {
		result, err := d.runBuild(ctx, r, b.files)
		if err != nil {
			return err
		}
		r.Tag, r.NewTag = result.Tag, false // The images for all platforms share one tag.
		b.ids = append(b.ids, result.ID)
		receipts = append(receipts, result.Receipt)
	}
	// The build produced the same images, so none of the changed files is part of them.
	if b.had != nil && b.plan.SameImages(b.ids) {
		b.keep(receipts)
		return nil
	}
	inputs := b.inputs
	if b.isForced() {
		inputs += "+" + r.Tag
	}
	b.use(r.Image(), inputs, receipts)
	return nil
}

// buildLogins returns the registries of a build's base images, with the user's credentials if
// --with-registry-auth was given.
func (d *imageBuilder) buildLogins(ctx context.Context, b *imageBuild) (map[string]secret.Value, error) {
	logins := map[string]secret.Value{}
	for _, image := range buildcontext.BaseImages(b.Dockerfile, b.Args) {
		if api.IsBuilt(image) {
			continue
		}
		auth := ""
		if d.RegistryAuth != nil {
			var err error
			if auth, err = d.RegistryAuth(ctx, image); err != nil {
				return nil, err
			}
		}
		logins[api.ImageHost(image)] = secret.New(withSecret(auth))
	}
	return logins, nil
}
