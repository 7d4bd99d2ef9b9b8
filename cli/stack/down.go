package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cli/volume"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// DownCommand returns the "shoal down" command.
func DownCommand() command.Spec {
	return command.Spec{
		Name: "down", Usage: "Remove the services, networks, secrets and configs of the Compose project in this folder",
		Arity: command.None, Run: hidingDecrypted(runDown, never),
		Flags: projectFlags(append(volumeFlags(),
			flags.Bool("remove-orphans", "", "Accepted as in docker compose: all services of the project are always removed"),
		)...),
		Examples: downExamples,
	}
}

// DownFlags returns the flags that Down reads, apart from SelectionFlags.
func DownFlags() flags.Set { return append(volumeFlags(), waitingFlags()...) }

func volumeFlags() flags.Set {
	return flags.Set{
		flags.Bool("volumes", "v", "Also move the project's volumes to the trash; external volumes, mounted directories and backups are kept"),
		flags.Bool("purge", "", "With --volumes, delete the data permanently instead of moving it to the trash"),
		flags.Bool("dry-run", "", "Show which services and volumes would be removed, and change nothing"),
	}
}

// Removal says what Down removes. The zero value removes the whole project.
type Removal struct {
	// Services, if it is not nil, limits the removal to the services with these full names, and to the volumes that only
	// they use. OnlyAnonymous then keeps the named volumes.
	Services      []string
	OnlyAnonymous bool
	// Before is optional. It is called when all checks have passed.
	Before func() error
}

func runDown(ctx context.Context, cli *command.CLI, in command.Input) error {
	return Down(ctx, cli, in, Removal{})
}

// Down removes a project or some of its services, and waits until their tasks have stopped.
func Down(ctx context.Context, cli *command.CLI, in command.Input, what Removal) error {
	switch {
	case in.Bool("purge") && !in.Bool("volumes"):
		return errors.New("--purge requires --volumes")
	case in.Bool("purge") && in.Changed("preview"):
		return errors.New("--purge cannot be used with --preview: the volumes of a preview environment always go to the trash")
	}
	files, err := findProject(ctx, cli, in, in.Bool("volumes"))
	if files == nil {
		return err
	}
	// The name is enough for removing a stack. Only --volumes needs the Compose files, which say what is external.
	hasFiles := err == nil
	if !hasFiles && (files.input.Discovery.Name == "" || in.Bool("volumes") && !errors.Is(err, compose.ErrNoComposeFile)) {
		return err
	}
	claim := claimOf(files.input.Discovery, in)
	claim.removes = true
	if in.Bool("volumes") {
		// A name in a file is copied together with the folder, so it is not enough for deleting another folder's data.
		claim.named = in.Changed("project-name")
		claim.deletesData = true
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	var protectionErr error
	var checking sync.WaitGroup
	checking.Go(func() { protectionErr = checkProtection(ctx, cli, in, claim.stack) })
	claimErr := claim.check(ctx, cli)
	checking.Wait()
	if err := cmp.Or(claimErr, protectionErr); err != nil {
		return err
	}
	volumes, err := findVolumes(ctx, cli, claim.stack)
	if err != nil {
		return err
	}
	if in.Bool("volumes") && hasFiles {
		err := volumes.addFiles(ctx, files.input)
		if err := cmp.Or(files.clusterErr, err); err != nil {
			return fmt.Errorf("%w\nNothing was removed, because --volumes needs the Compose files to tell which volumes are external", err)
		}
	}
	volumes.limitTo(what)
	if in.Bool("dry-run") {
		return showRemoval(cli, in, what, volumes)
	}
	if err := checkVolumeRights(ctx, cli, in, volumes.toRemove(in, what)); err != nil {
		return err
	}
	if err := removeProject(ctx, cli, in, what, volumes); err != nil {
		return err
	}
	switch {
	case what.Services == nil && in.Changed("preview"):
		return nil // The leader deletes the volumes of a preview environment.
	case in.Bool("volumes"):
		return volumes.remove(ctx, cli, endpoint.RemoveVolumeParams{Purge: in.Bool("purge")}, in.Bool("quiet"))
	case what.Services == nil && len(volumes.all) > 0 && !in.Bool("quiet"):
		// The services are gone now, so a later "down --volumes" knows only the volumes that the Compose files use.
		clear(volumes.own)
		usable := !hasFiles || volumes.addFiles(ctx, files.input) == nil
		volumes.printKept(cli, usable)
	}
	return nil
}

// checkProtection refuses to remove from a protected stack that the command does not name. The leader checks the role,
// but it does not see a dry run.
func checkProtection(ctx context.Context, cli *command.CLI, in command.Input, stack string) error {
	isNamed := in.Changed("project-name")
	if isNamed && !in.Bool("dry-run") {
		return nil
	}
	protected, err := cli.Cluster().ProtectedStacks(ctx)
	if !slices.Contains(protected, stack) {
		// An older leader protects no stack. A role that may not read the list is no administrator, so the leader refuses it.
		if errdefs.IsNotImplemented(err) || errdefs.IsPermissionDenied(err) {
			return nil
		}
		return err
	}
	rights, err := cli.Cluster().CallerRights(ctx)
	switch {
	case err != nil:
		return err
	case !rights.All:
		return fmt.Errorf("nothing was removed, because stack %s is protected: that requires the admin role", stack)
	case !isNamed:
		return api.RefuseForProtectedStack(stack, fmt.Sprintf(`a removal must name it: add "-p %s"`, stack))
	}
	return nil
}

// checkVolumeRights fails if the user's role would allow removing the services, but not their volumes.
func checkVolumeRights(ctx context.Context, cli *command.CLI, in command.Input, volumes []string) error {
	if len(volumes) == 0 || in.Changed("preview") { // The leader deletes the volumes of a preview environment.
		return nil
	}
	if rights, err := cli.Cluster().CallerRights(ctx); err == nil && !rights.All {
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("nothing was removed, because %s may not remove volume %s, "+
			"which requires the admin role: leave out --volumes", rights.Who, volumes[0]))
	}
	return nil
}

// removeProject removes a stack or some of its services, and waits until their tasks have stopped.
func removeProject(ctx context.Context, cli *command.CLI, in command.Input, what Removal, volumes *projectVolumes) error {
	if what.Services != nil && len(what.Services) == 0 {
		return nil // Only services that stay are deployed.
	}
	stack, timeout := volumes.stack, waitTimeout(in)
	removedVolumes := volumes.toRemove(in, what)
	before := func() error {
		announceVolumes(cli, in, removedVolumes)
		if what.Before == nil {
			return nil
		}
		return what.Before()
	}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	deployer := newPrinter(cli, in).deployer()
	show := deployer.OnEvent
	deployer.OnEvent = func(e events.Event) {
		if events.EntryOf(e).Type == api.EventRemovalFailed || !in.Bool("quiet") {
			show(e)
		}
	}
	err := deployer.Remove(ctx, stack, deploy.Removal{Services: what.Services, KeepsReleases: true, AwaitsTasks: true, Before: before})
	switch {
	case errors.Is(err, deploy.ErrNothingFound):
		if len(removedVolumes) == 0 {
			suggest.NothingInStack(ctx, cli, stack)
		}
		return nil
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		msg := fmt.Sprintf("stack %s is not removed after %s: run the command again", stack, timeout)
		return command.ExitError{Code: command.ExitTimedOut, Msg: msg}
	}
	return err
}

// stackVolumes returns the volumes that have the label of a stack.
func stackVolumes(ctx context.Context, cli *command.CLI, stack string) ([]api.VolumeStatus, error) {
	all, err := cli.Cluster().Volumes(ctx, endpoint.VolumeParams{})
	return slices.DeleteFunc(all, func(v api.VolumeStatus) bool { return v.Stack != stack }), err
}

// projectVolumes decides which volumes "shoal down --volumes" deletes. The stack's label is not enough, because a
// volume keeps that label after it has been declared external or removed from the Compose files.
type projectVolumes struct {
	stack string
	all   []api.VolumeStatus // the volumes with the stack's label, before the services are removed
	// own holds the names of the project's volumes: those of the Compose files, or without files those of the running
	// services. external holds the names that either of the two uses as external volumes.
	own, external map[string]bool
	services      map[string]bool // the names of the stack's services
	hasFiles      bool
	defined       []string // the names of the services that the Compose files define
	// specs has the services that run, and then those of the Compose files.
	specs []swarm.ServiceSpec
	// listErr is the reason why the user may not list volumes. It does not stop the removal of the services.
	listErr error
}

func findVolumes(ctx context.Context, cli *command.CLI, stack string) (*projectVolumes, error) {
	v := &projectVolumes{stack: stack, own: map[string]bool{}, external: map[string]bool{}, services: map[string]bool{}}
	v.all, v.listErr = stackVolumes(ctx, cli, stack)
	if v.listErr != nil && !errdefs.IsPermissionDenied(v.listErr) {
		return nil, v.listErr
	}
	services, err := stackServices(ctx, cli, stack)
	for _, s := range services {
		v.addMounts(s.Spec)
		v.services[s.Spec.Name] = true
		// The name of a volume can differ from the source of its mount, which may be a template.
		for _, status := range v.all {
			if slices.Contains(status.Services, s.Spec.Name) {
				v.own[status.Name] = true
			}
		}
	}
	return v, err
}

func (v *projectVolumes) addMounts(spec swarm.ServiceSpec) {
	if spec.TaskTemplate.ContainerSpec == nil {
		return
	}
	v.specs = append(v.specs, spec)
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		switch {
		case m.Type != mount.TypeVolume:
		case m.VolumeOptions != nil && m.VolumeOptions.Labels[api.StackLabel] == v.stack:
			v.own[m.Source] = true
		default:
			v.external[m.Source] = true
		}
	}
}

// addFiles limits the project's volumes to those that the Compose files declare or mount. Other files may have deployed
// more services to the stack, and "shoal down -f test.yaml --volumes" must not delete their data.
func (v *projectVolumes) addFiles(ctx context.Context, input compose.Input) error {
	input.Name = v.stack
	input.RunSecretCommand = skipSecretCommand
	project, err := compose.Load(ctx, input)
	if err != nil {
		return err
	}
	v.hasFiles = true
	clear(v.own)
	own, external := project.VolumeNames(v.stack)
	for _, name := range own {
		v.own[name] = true
	}
	for _, name := range external {
		v.external[name] = true
	}
	// The mounts add the volumes that have no declaration. If the conversion fails, these volumes are kept.
	if stack, err := project.Stack(v.stack); err == nil {
		v.defined = stack.Unselected
		for _, s := range stack.Services {
			v.defined = append(v.defined, s.Spec.Name)
			v.addMounts(s.Spec)
			for _, m := range api.VolumeMounts("", &s.Spec, 1) {
				if v.own[m.Source] {
					v.own[m.Name] = true // The source may be a template.
				}
			}
		}
	}
	return nil
}

// printKept lists the volumes that remain, and says how each is deleted. flagWorks is false if --volumes would fail.
func (v *projectVolumes) printKept(cli *command.CLI, flagWorks bool) {
	fmt.Fprintln(cli.Out, "Kept these volumes and their data:")
	for _, status := range v.all {
		// Without the user's other flags, such as --project-name, the command would delete the data of another stack.
		how := "to delete it, add --volumes to the same command"
		if why := v.whyKept(status); !flagWorks && status.Type != api.DataHostPath {
			how = removalAdvice(status)
		} else if why != "" {
			how = "--volumes keeps it, because " + why
		}
		fmt.Fprintf(cli.Out, "  %s: %s\n", status.Name, how)
	}
}

func removalAdvice(status api.VolumeStatus) string {
	return fmt.Sprintf("to delete it, run \"shoal volume rm %s\"", status.Name)
}

// owns reports whether the project uses a volume. The Compose files do not name the volumes of an image's VOLUME
// instructions, and have a single template for the volumes of all slots.
func (v *projectVolumes) owns(status api.VolumeStatus) bool {
	if status.Labels[api.KeptVolumeLabel] != "" {
		isDefined := func(m api.LastMount) bool { return slices.Contains(v.defined, m.Service) }
		return !v.hasFiles || slices.ContainsFunc(status.LastMounts, isDefined)
	}
	if compose.IsImageVolume(status.Labels) {
		return !v.hasFiles || slices.ContainsFunc(v.defined, func(service string) bool {
			return strings.HasPrefix(status.Name, service+"-") && (len(status.Services) == 0 || slices.Contains(status.Services, service))
		})
	}
	if v.own[status.Name] {
		return true
	}
	for source := range v.own {
		if compose.IsSlotVolume(source, status.Name) {
			return true
		}
	}
	return false
}

// isBelowKeptData reports whether a volume has the data of an image's VOLUME below a mount that "down" never deletes.
func (v *projectVolumes) isBelowKeptData(status api.VolumeStatus) bool {
	if status.Labels[api.KeptVolumeLabel] == "" && !compose.IsImageVolume(status.Labels) {
		return false
	}
	for _, last := range status.LastMounts {
		for _, spec := range v.specs {
			if spec.Name == last.Service && v.keepsMount(&spec, api.ParentMount(&spec, last.Target)) {
				return true
			}
		}
	}
	return false
}

// keepsMount reports whether a service's mount is an external volume, a host path or a directory of the project.
func (v *projectVolumes) keepsMount(spec *swarm.ServiceSpec, m mount.Mount) bool {
	if m.Source == "" {
		return false
	}
	isBound := slices.ContainsFunc(api.VolumeMounts("", spec, 1), func(named api.VolumeMount) bool {
		return named.Source == m.Source && named.HostPath != ""
	})
	return m.Type == mount.TypeBind || isBound || v.external[m.Source] || api.MountLabels(m)[api.ProjectPathLabel] != ""
}

// whyKept returns the reason why a volume is not deleted, or "".
func (v *projectVolumes) whyKept(status api.VolumeStatus) string {
	others := slices.DeleteFunc(slices.Clone(status.Services), func(name string) bool { return v.services[name] })
	advice := "; " + removalAdvice(status)
	switch {
	case status.Type == api.DataHostPath:
		return "it is the host path " + status.HostPath + ", which shoal never deletes"
	case status.Type == api.DataProjectFiles:
		return "it holds what containers have written to " + status.Labels[api.ProjectPathLabel] + advice
	case v.external[status.Name]:
		return "it is external"
	case v.isBelowKeptData(status):
		return "it holds a part of an external volume or a mounted directory" + advice
	case len(others) > 0:
		return "it is in use by " + strings.Join(others, ", ")
	case !v.owns(status) && v.hasFiles:
		return "the Compose files do not use it" + advice
	case !v.owns(status):
		return "no service mounts it, and there is no Compose file that declares it" + advice
	case status.Node == "" && status.PerNode:
		return fmt.Sprintf("it has no home node; to delete it, run \"docker volume rm %s\" on each node", status.Name)
	case status.State == string(api.VolumeShared):
		return "its driver manages the data"
	case status.Labels[api.ProjectPathLabel] != "":
		// Users of Docker Compose keep data in a directory such as ./data so that it survives "down --volumes".
		return "it holds the data of the directory " + status.Labels[api.ProjectPathLabel] + advice
	}
	return ""
}

// remove removes the project's own volumes. The cluster refuses this for a volume that another service mounts.
func (v *projectVolumes) remove(ctx context.Context, cli *command.CLI, how endpoint.RemoveVolumeParams, quiet bool) error {
	failed := v.listErr
	for _, status := range v.all {
		if why := v.whyKept(status); why != "" {
			warn(cli, fmt.Sprintf("volume %s is kept: %s", status.Name, why))
			continue
		}
		if !quiet {
			fmt.Fprintf(cli.Out, "Removing volume %s\n", status.Name)
		}
		note, err := volume.Remove(ctx, cli, status.Name, how)
		if !quiet {
			fmt.Fprint(cli.Out, note)
		}
		if !errdefs.IsNotFound(err) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
