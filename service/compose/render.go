package compose

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

// Render converts the stored sources of a stack with its earlier and its new variables. It returns a stack with the
// running services that the difference changes, and nothing else about them changes.
//
// It writes the sources below root. They come from a user and may name any file, so root should be the root directory of a sandbox.
func Render(ctx context.Context, root string, job api.RenderJob) (_ *Stack, err error) {
	masked := new(redact.Redactor)
	defer func() { err = masked.Error(err) }()
	dir, err := writeSources(root, &job.Sources)
	if err != nil {
		return nil, err
	}
	var earlier []*Stack
	var changed []string
	for i, variables := range job.Earlier {
		stack, err := renderWith(ctx, dir, job, variables, masked)
		if err != nil && i > 0 {
			continue // These variables belong to other files.
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNeedsFiles("the cluster cannot convert the files of the last deployment"), err)
		}
		earlier = append(earlier, stack)
		changed = append(changed, api.ChangedVariables(variables, job.Variables)...)
	}
	next, err := renderWith(ctx, dir, job, job.Variables, masked)
	if err == nil {
		err = next.Refused()
	}
	if err != nil {
		return nil, err
	}
	next.Sources.Dir = job.Sources.Dir
	// The sandbox does not have all files of the project, so it can only tell which warnings the new variables resolve.
	isResolved := func(text string) bool {
		return len(earlier) > 0 && slices.Contains(earlier[0].Sources.Warnings, text) && !slices.Contains(next.Sources.Warnings, text)
	}
	next.Sources.Warnings = slices.DeleteFunc(slices.Clone(job.Sources.Warnings), isResolved)
	for i, f := range next.Sources.EnvFiles {
		next.Sources.EnvFiles[i].OptionalFrom = senderOf(job.Sources.EnvFiles, f.Path)
	}
	return redeployment(earlier, next, changed, job.Services)
}

// errNeedsFiles returns the error for a change that only a deployment from the project's folder can make.
func errNeedsFiles(why string, args ...any) error {
	return fmt.Errorf(why+": store the change with --no-deploy, and then deploy the project from its folder", args...)
}

// writeSources writes the files of a deployment to the paths that they had, and returns the project's directory.
func writeSources(root string, sources *api.ComposeSources) (dir string, err error) {
	if len(sources.Files) == 0 {
		return "", errNeedsFiles("the Compose files of the last deployment were too large for the cluster to keep")
	}
	project := path.Join("/", sources.Dir)
	write := func(name string, text secret.Value) {
		file := filepath.Join(root, path.Join(project, name)) // The inner path is absolute, so ".." cannot leave root.
		err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text.Reveal()), 0o600))
	}
	for name, text := range sources.Texts {
		write(name, text)
	}
	for _, f := range sources.EnvFiles {
		write(f.Path, f.Text)
	}
	dir = filepath.Join(root, project)
	return dir, errors.Join(err, os.MkdirAll(dir, 0o700))
}

// renderWith loads the sources in dir as their deployment did, but with other variables of the stack.
func renderWith(ctx context.Context, dir string, job api.RenderJob, variables []api.Variable, masked *redact.Redactor) (*Stack, error) {
	sources := job.Sources
	cluster := &ClusterInputs{StackInputs: api.StackInputs{Supported: true, DataFrom: sources.DataFrom}}
	for _, v := range variables {
		cluster.Variables = append(cluster.Variables, v.Name)
	}
	cluster.Fetch = func(request api.InputRequest) (api.InputValues, error) {
		isUnwanted := func(v api.Variable) bool { return !slices.Contains(request.Variables, v.Name) }
		return api.InputValues{Variables: slices.DeleteFunc(slices.Clone(variables), isUnwanted)}, nil
	}
	cluster.Services = func() ([]swarm.ServiceSpec, error) { return job.Services, nil }
	in := Input{
		Name: job.Stack, Dir: dir, Files: sources.Files, Profiles: sources.Profiles, Decrypted: masked,
		Stdin:       strings.NewReader(sources.Texts["-"].Reveal()),
		Env:         map[string]string{disableEnvFileVariable: "true"}, // EnvFiles has .env, if the deployment has read it.
		Cluster:     func(string) *ClusterInputs { return cluster },
		isRendering: true,
	}
	maps.Copy(in.Env, secret.MapValues(sources.Env, secret.Value.Reveal))
	if sources.Compose {
		in.Semantics, in.ProjectDir = ComposeSemantics, dir
	}
	for _, f := range sources.EnvFiles {
		if f.Interpolates {
			in.EnvFiles = append(in.EnvFiles, f.Path)
		}
	}
	if len(sources.Artifacts) > 0 {
		if err := json.Unmarshal(sources.Artifacts, &in.Artifacts); err != nil {
			return nil, fmt.Errorf("read the stored artifacts: %w", err)
		}
	}
	project, err := Load(ctx, in)
	if err != nil {
		return nil, err
	}
	stack, err := project.Stack(job.Stack)
	if err == nil {
		stack.Sources.Warnings = project.Warnings
	}
	return stack, err
}
