package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose/projectdir"
)

// Deployed describes what the cluster already has of a stack.
type Deployed struct {
	Services []swarm.ServiceSpec
	// Down has the last specs of the services that "down" has removed.
	Down []swarm.ServiceSpec
	// HasVolume reports whether a volume exists. Volumes remain when their stack is removed. It may be nil.
	HasVolume func(name string) bool
	// IsEmpty reports whether an existing volume is known to be empty. It may be nil.
	IsEmpty func(name string) bool
	// Match describes a path's deployed secrets if their files have the content of an archive. It may be nil.
	Match func(secrets []string, archive *projectdir.Archive) (api.ProjectArchive, error)
	// OneOff is true for a command that accepts the deployed files from any checkout, unless they were edited.
	OneOff bool
	// Data lists the stack's volumes and written project files, the oldest first.
	Data []api.VolumeStatus
	// Ask gets the questions about local content, and returns "" for no answer. If it is nil, they become warnings.
	Ask func(api.Question) (api.Answer, error)
	// Interactive is true if Ask always returns an answer. Some errors then become questions.
	Interactive bool
}

// MountedPath says what has become of a relative path.
type MountedPath struct {
	// Services has the names of the services that mount the path.
	Services []string
	// Text is a sentence for the user that begins with the path.
	Text string
	// EmptyArchive is the name of the path's secret if the path is writable project files, and has no files in this checkout.
	EmptyArchive string
	// Path is the name in the project, such as ./data.
	Path string
	// InitialData is the path on this machine if it is copied into a volume, or first sent as writable project files.
	InitialData string
	// IsNewVolume is true if the path becomes a volume now, although the Compose files do not ask for a volume.
	IsNewVolume bool
	// Changes says what has changed in deployed project files, by the name of the secret.
	Changes map[string]string
}

// maxStackFiles limits the compressed project files of a stack that are kept in memory.
const maxStackFiles = 64 << 20

// MountsProjectPaths reports whether the stack needs a call of AttachFiles before it can be deployed.
func (s *Stack) MountsProjectPaths() bool { return s.converter.Project != nil }

// forAttaching returns what AttachFiles needs of a conversion. The project is copied, as it may be converted again.
func (c converter) forAttaching(written *types.Project) converter {
	if len(c.paths) == 0 {
		return converter{}
	}
	c.Project = api.Clone(c.Project)
	c.model = written
	return c
}

// AttachFiles packs the project's files into secrets of the stack. This is not part of the conversion, because a path
// stays what it is in the cluster, whatever its local content is by now. It changes the specs of the stack's services.
// The secrets get only digests, so the caller must send the stack's Uploads before it stores the secrets.
func (s *Stack) AttachFiles(deployed Deployed) (mounted []MountedPath, warnings []string, err error) {
	if !s.MountsProjectPaths() {
		return nil, nil, nil
	}
	a := attacher{converter: s.converter, out: s, users: map[string][]string{}}
	a.deployed = deployed
	a.kept = map[string]pathKind{}
	a.answers = map[string]api.Answer{}
	a.paths = maps.Clone(a.paths) // Copies of the stack share the paths, whose kinds may change here.
	for name, p := range a.paths {
		a.paths[name] = api.Clone(p)
	}
	s.converter = converter{}
	for _, service := range s.Services {
		for name := range a.mountedBy(service.Spec) {
			a.users[name] = append(a.users[name], service.Spec.Name)
		}
	}
	had := a.recall()
	if err := a.decideKinds(had); err != nil {
		return nil, nil, err
	}
	a.storeAnswers()
	for _, name := range slices.Sorted(maps.Keys(a.users)) {
		text, wrong := a.attach(a.paths[name])
		if wrong != nil {
			err = errors.Join(err, a.checker.errorAt(a.paths[name].where, "%v", wrong))
		}
		m := MountedPath{Services: a.users[name], Text: name + " " + text, Path: name, Changes: a.paths[name].changes}
		m.IsNewVolume = a.paths[name].kind == asVolume && !a.paths[name].chosen && had[name] != asVolume && a.paths[name].local != ""
		if p := a.paths[name]; a.isCopied(p) || p.kind == asFiles && p.written && had[name] != asFiles {
			m.InitialData = p.local
		}
		if p := a.paths[name]; p.kind == asFiles && p.written && !p.chosen && p.content == projectdir.Empty {
			m.EmptyArchive = a.pathObjectName(name) + ".0"
		}
		mounted = append(mounted, m)
	}
	return mounted, a.warnings, err
}

type attacher struct {
	converter
	out      *Stack
	users    map[string][]string // the names of the services that mount each path
	deployed Deployed
	kept     map[string]pathKind   // the kinds that the cluster or an answer has decided
	answers  map[string]api.Answer // the user's answers for each path, including those of earlier deployments
	warnings []string
	packed   int
}

func (a *attacher) warnAt(p *projectPath, text string, args ...any) {
	a.warnings = append(a.warnings, a.checker.errorAt(p.where, text, args...).Error())
}

// mountedBy returns the project's paths that a service mounts, and how it mounts them.
func (a *attacher) mountedBy(spec swarm.ServiceSpec) map[string]pathKind {
	kinds := map[string]pathKind{}
	for _, m := range api.ProjectMounts(spec.Labels) {
		kinds[m.Source] = asFiles
	}
	for _, m := range copied(spec.TaskTemplate.ContainerSpec).Mounts {
		for name, p := range a.paths {
			switch {
			case dataPath(m) == name:
				kinds[name] = asVolume
			case m.Type == mount.TypeBind && m.Source == p.local:
				kinds[name] = asHost
			}
		}
	}
	maps.DeleteFunc(kinds, func(name string, _ pathKind) bool { return a.paths[name] == nil })
	return kinds
}

// convertAgain updates the parts of the services that depend on the kinds of their paths.
func (a *attacher) convertAgain(kept map[string]pathKind) error {
	project := *a.Project
	project.Warnings = nil
	project.keptKinds = kept
	again, err := project.Stack(a.stack)
	if err != nil {
		return err
	}
	// The first conversion has reported all warnings but those that follow from the kept kinds.
	for _, warning := range project.Warnings {
		if !slices.Contains(a.Warnings, warning) {
			a.warnings = append(a.warnings, warning)
		}
	}
	a.converter, a.out.Volumes = again.converter, again.Volumes
	for _, next := range again.Services {
		i := slices.IndexFunc(a.out.Services, func(s Service) bool { return s.Key == next.Key })
		if i < 0 {
			continue
		}
		spec := &a.out.Services[i].Spec
		spec.TaskTemplate.ContainerSpec.Mounts = next.Spec.TaskTemplate.ContainerSpec.Mounts
		spec.UpdateConfig, spec.RollbackConfig = next.Spec.UpdateConfig, next.Spec.RollbackConfig
		a.out.Services[i].DefaultOrder = next.DefaultOrder
		for _, label := range []string{api.ProjectFilesLabel, api.HostPathsLabel} {
			delete(spec.Labels, label)
			if value := next.Spec.Labels[label]; value != "" {
				spec.Labels[label] = value
			}
		}
	}
	return nil
}

// attach checks a path, and packs it if it holds project files. It returns what the user is told about the path.
func (a *attacher) attach(p *projectPath) (string, error) {
	switch {
	case p.kind == asHost:
		return "is the path " + p.local + " on the nodes", nil
	case p.kind == asVolume:
		return a.describeVolume(p)
	case p.local == "":
		return "", fmt.Errorf("%s cannot be sent to the nodes, because this stack has no such directory: use a config, or add %s", p.name, p.choice(asVolume))
	case p.content == projectdir.Missing:
		return "", fmt.Errorf("%s is mounted as project files, but does not exist: restore it, deploy from a checkout "+
			"that has it, or add %s to start with an empty volume", p.name, p.choice(asVolume))
	case p.content == projectdir.Special:
		return "", fmt.Errorf("%s is a socket, pipe or device, which cannot be sent to the nodes: add %s if the nodes have it", p.name, p.choice(asHost))
	}
	return a.pack(p)
}

func (a *attacher) describeVolume(p *projectPath) (string, error) {
	meansFiles := !p.chosen && p.content == projectdir.Missing && (p.name == "." || projectdir.LooksLikeFile(p.name))
	switch {
	case p.content == projectdir.File:
		return "", fmt.Errorf("%s is a file, and only a directory can become a volume: mount its directory", p.name)
	case meansFiles && p.local == "":
		return "", fmt.Errorf("%s cannot be sent to the nodes, because this stack has no directory: use a config, or add %s if it holds data",
			p.name, p.choice(asVolume))
	case meansFiles:
		a.warnAt(p, "%s looks like a file, but does not exist: as with Docker Compose, the container gets an empty directory instead", p.name)
	case p.local == "" && !p.chosen:
		a.warnAt(p, "%s becomes a volume that starts empty, because this stack has no such directory to send files from", p.name)
	}
	for _, name := range slices.Sorted(maps.Keys(a.users)) {
		if strings.HasPrefix(name, p.name+"/") && !slices.Equal(a.users[name], a.users[p.name]) {
			a.warnAt(p, "the volume for %s does not contain %s, which is mounted separately", p.name, name)
		}
	}
	text := "is data, stored in the volume " + p.volume
	switch {
	case a.isCopied(p):
		text += "; its local content is copied into the volume"
	case p.hasEntries():
		text += "; its local content is not uploaded"
	}
	return text, nil
}

func (a *attacher) isCopied(p *projectPath) bool {
	return slices.ContainsFunc(a.out.Copies, func(c LocalCopy) bool { return c.Path == p.name && c.Layout == nil })
}

// packOptions selects the project files of a path. without names the paths inside it that are mounted separately.
func (a *attacher) packOptions(p *projectPath) (options projectdir.PackOptions, without []string) {
	options.WithIgnored = a.answers[p.name] == api.AnswerFiles || p.content == projectdir.Ignored && !p.written
	if p.chosen {
		options.WithIgnored = !p.isSource
	}
	for _, name := range slices.Sorted(maps.Keys(a.paths)) {
		other := a.paths[name]
		if other.kind != asFiles && other.local != "" && projectdir.Contains(p.local, other.local) {
			options.Without, without = append(options.Without, other.local), append(without, name)
		}
	}
	return options, without
}

func (a *attacher) pack(p *projectPath) (string, error) {
	options, without := a.packOptions(p)
	options.Budget = new(maxStackFiles - a.packed)
	archive, err := a.projectDir().Pack(p.local, options)
	if errors.Is(err, projectdir.ErrTooLarge) {
		return "", fmt.Errorf("%s is %w: copy it into the image, list its large parts in .gitignore, or add %s if it holds data",
			p.name, err, p.choice(asCopy))
	}
	if errors.Is(err, fs.ErrPermission) && p.content != projectdir.File {
		return "", fmt.Errorf("read %s: %w: add %s if it holds data", p.name, err, p.choice(asCopy))
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", p.name, err)
	}
	blobs, err := a.chooseBlobs(p, archive)
	if err != nil {
		return "", fmt.Errorf("compare %s with the deployed files: %w", p.name, err)
	}
	a.addSecrets(p, archive, blobs)
	if p.name[0] == '~' {
		a.warnAt(p, "%s is sent to the cluster from your home directory: write an absolute path to mount a directory of the nodes", p.name)
	}
	size := units.HumanSize(float64(archive.Bytes))
	text := fmt.Sprintf("is project files, sent to the nodes (%d files, %s)", archive.Files, size)
	if archive.Files == 1 {
		text = fmt.Sprintf("is project files, sent to the nodes (1 file, %s)", size)
	}
	text += leftOut("mounted separately", without) + leftOut("ignored by git", archive.Ignored) + leftOut("not regular files", archive.Special)
	if p.written {
		text += "; what containers write there is kept as data"
	}
	return text, nil
}

// namedPaths is the number of left-out paths that a plan names.
const namedPaths = 5

func leftOut(why string, paths []string) string {
	if len(paths) == 0 {
		return ""
	}
	return "; left out, " + why + ": " + somePaths(paths)
}

func somePaths(paths []string) string {
	text := strings.Join(paths[:min(len(paths), namedPaths)], ", ")
	if more := len(paths) - namedPaths; more > 0 {
		text += " and " + strconv.Itoa(more) + " more"
	}
	return text
}
