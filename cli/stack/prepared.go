package stack

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// Prepared holds what "compose pull" and "compose build" have left for the next "up", by the full names of services.
//
// Docker Compose moves a tag on its engine, but a cluster pins images in the specs of services. A note in a spec would be
// a revision, which runs jobs again and changes what a rollback returns to. So the note is a file on the user's machine.
type Prepared struct {
	Pulled map[string]PulledImage
	Built  map[string]BuiltImage

	path string
}

// PulledImage is a newer image under the tag of a service.
type PulledImage struct {
	// Written is the image of the Compose file. From and To have digests. The note applies only while the service runs From.
	Written, From, To string
}

// BuiltImage describes a build whose result does not follow from the project's files.
type BuiltImage struct {
	// Args has the values of --build-arg. They apply until the next "compose build" or "up --build".
	Args map[string]string `json:",omitempty"`
	// IsFresh is true if the build has replaced cached layers or base images, and has not been deployed yet.
	IsFresh bool `json:",omitempty"`
	// IsPulled is true if that build has pulled its base images. A pull by the builder does not move the node's tags, so
	// the next build must pull, too.
	IsPulled bool `json:",omitempty"`
}

// ReadPrepared returns the notes about a stack of the cluster that cli is connected to.
func ReadPrepared(cli *command.CLI, stack string) (*Prepared, error) {
	p := &Prepared{Pulled: map[string]PulledImage{}, Built: map[string]BuiltImage{}}
	cache, err := cacheDir()
	if err != nil {
		return p, nil // There are no notes, and Save says why.
	}
	name := fmt.Sprintf("%x.json", sha256.Sum256([]byte(cli.Host()+" "+stack)))
	p.path = filepath.Join(cache, "shoal", "prepared", name)
	text, err := command.ReadText(p.path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return p, nil
	}
	if err == nil {
		err = json.Unmarshal(text, p)
	}
	if err != nil {
		return nil, fmt.Errorf("read the results of \"compose pull\" and \"compose build\" from %s, which you may delete: %w", p.path, err)
	}
	return p, nil
}

// cacheDir returns the user's cache directory. A systemd unit that runs "pull" and "up" has no HOME.
func cacheDir() (string, error) {
	dir, err := os.UserCacheDir()
	if err == nil {
		return dir, nil
	}
	current, userErr := user.LookupId(strconv.Itoa(os.Getuid()))
	if userErr != nil || current.HomeDir == "" {
		return "", err
	}
	return filepath.Join(current.HomeDir, ".cache"), nil
}

// Save stores the notes.
func (p *Prepared) Save() error {
	switch isEmpty := len(p.Pulled)+len(p.Built) == 0; {
	case isEmpty && p.path == "":
		return nil
	case p.path == "":
		return errors.New(`cannot remember the new images for the next "up": set HOME or XDG_CACHE_HOME, or use "up --pull always"`)
	case isEmpty:
		return os.RemoveAll(p.path)
	}
	text, err := json.Marshal(p)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(p.path), 0o700)
	}
	if err == nil {
		err = os.WriteFile(p.path+".new", text, 0o600)
	}
	if err != nil {
		return fmt.Errorf(`cannot remember the new images for the next "up": %w`, err)
	}
	return os.Rename(p.path+".new", p.path)
}

// usePrepared gives a stack the images that "compose pull" and "compose build" have prepared.
func usePrepared(ctx context.Context, cli *command.CLI, in command.Input, stack *compose.Stack) (*Prepared, error) {
	p, err := ReadPrepared(cli, stack.Name)
	if err != nil || len(p.Pulled)+len(p.Built) == 0 {
		return p, err
	}
	services, err := stackServices(ctx, cli, stack.Name)
	if err != nil {
		return nil, err
	}
	down, err := deploy.Deployer{Cluster: cli.Cluster()}.DownServices(ctx, stack.Name)
	running := map[string]string{}
	for name, spec := range down {
		running[name] = spec.TaskTemplate.ContainerSpec.Image
	}
	for _, s := range services {
		if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
			running[s.Spec.Name] = c.Image
		}
	}
	for i := range stack.Services {
		s := &stack.Services[i]
		container := s.Spec.TaskTemplate.ContainerSpec
		pulled, isPulled := p.Pulled[s.Spec.Name]
		if isPulled && pulled.Written == container.Image && pulled.From == running[s.Spec.Name] && in.Text("pull") != "always" {
			container.Image, s.Pull = pulled.To, compose.PullAlways // Otherwise, an unchanged tag keeps its digest.
		}
		built, isBuilt := p.Built[s.Spec.Name]
		if !isBuilt || s.Build == nil {
			continue
		}
		s.Build.Again = built.IsFresh
		s.Build.Pull = s.Build.Pull || built.IsPulled
		if len(built.Args) > 0 && !in.Bool("build") {
			AddBuildArgs(s.Build, built.Args)
			fmt.Fprintf(cli.Err, "Service %s keeps the arguments of the last \"compose build\": %s\n",
				s.Spec.Name, strings.Join(slices.Sorted(maps.Keys(built.Args)), ", "))
		}
	}
	return p, err
}

// deployed removes the notes that a successful deployment has used up.
func (p *Prepared) deployed(cli *command.CLI, in command.Input, stack *compose.Stack) {
	if len(p.Pulled)+len(p.Built) == 0 {
		return
	}
	for _, s := range stack.Services {
		delete(p.Pulled, s.Spec.Name)
		if args := p.Built[s.Spec.Name].Args; len(args) > 0 && !in.Bool("build") {
			p.Built[s.Spec.Name] = BuiltImage{Args: args}
		} else {
			delete(p.Built, s.Spec.Name)
		}
	}
	if err := p.Save(); err != nil {
		warn(cli, err.Error())
	}
}

// AddBuildArgs overrides the arguments of a build.
func AddBuildArgs(build *compose.Build, args map[string]string) {
	all := map[string]string{}
	maps.Copy(all, build.Args)
	maps.Copy(all, args)
	build.Args = all
}
