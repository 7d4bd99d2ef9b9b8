package stack

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/gitcontext"
)

// defaultComposeFiles lists the default names of Compose files, in search order.
var defaultComposeFiles = []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml", "stack.yaml", "stack.yml", "docker-stack.yml"}

// DeployCommit deploys one commit of a stack that is deployed from a git repository (GitOps). The process
// must be sandboxed to the commit's files, and its working directory must be their root directory. The caller
// completes the result with the exit code and the text of the error.
func DeployCommit(ctx context.Context, cli *command.CLI, job api.GitJob) (result api.GitResult, err error) {
	out := &printer{cli: cli, outcome: &outcome{}}
	run := func() error {
		options, err := commitOptions(cli, job)
		if err != nil {
			return err
		}
		files, err := commitFiles(cli, job)
		if err != nil {
			return reportEarlyFailure(ctx, cli, job.Stack, err)
		}
		if of := job.PreviewOf; of != "" {
			options.Preview = &deploy.Preview{Of: of, Name: strings.TrimPrefix(job.Stack, api.PreviewStack(of, ""))}
			files.preview = options.Preview
			files.input.KeysFlag = "--age-secret NAME --preview-allow secret:NAME"
		}
		files.useClusterForCommit(ctx, job)
		stack, err := files.load(ctx, job.Stack)
		if err != nil {
			return reportEarlyFailure(ctx, cli, job.Stack, err)
		}
		planner.MarkStoppedByFile(stack)
		out.printNotes(stack)
		err = out.deployer().Deploy(ctx, stack, options)
		result.IsOutage = api.ReasonOf(err).Code == api.ReasonRegistryOutage
		return out.result(err)
	}
	if job.Keys.IsZero() {
		err = withMaskedErrors(cli, job.Stack, run)
	} else {
		err = withRedaction(cli, job.Stack, true, run)
	}
	result.Began = out.outcome.hasBegun
	return result, err
}

// commitOptions returns the options for deploying a commit. The working directory must be the commit's root directory.
func commitOptions(cli *command.CLI, job api.GitJob) (deploy.Options, error) {
	root, err := os.Getwd()
	if err != nil {
		return deploy.Options{}, err
	}
	build := deploy.BuildOptions{ReadFiles: true, All: job.Build, FetchGit: gitcontext.Through("/" + gitcontext.Socket)}
	for _, u := range job.Unfetched {
		if u.Tolerated {
			build.MayBeUnfetched = append(build.MayBeUnfetched, filepath.Join(root, u.Path))
		}
	}
	return deploy.Options{
		NamesStack:   true,
		Prune:        job.Prune,
		ResolveImage: planner.ResolveMode(job.ResolveImage),
		Build:        build,
		Timeout:      job.ConvergeWithin(),
		NoGitWarning: true,
		Unattended:   true,
		RetryImages:  job.RetryImages,
		Decrypted:    cli.Decrypted,
	}, nil
}

// commitFiles changes the working directory to the directory that contains a git commit's Compose files, and
// returns these files. Variables in the files are not filled in from the environment of this process. The
// commit's files do not exist on the cluster's nodes.
func commitFiles(cli *command.CLI, job api.GitJob) (*stackFiles, error) {
	if err := os.Chdir(job.Path); err != nil {
		return nil, fmt.Errorf("--path %s: the commit has no such directory", job.Path)
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	names := splitFiles(withoutEmpty(job.Files))
	if len(names) == 0 && !job.Compose { // With Compose's semantics, compose.Discover finds the files.
		i := slices.IndexFunc(defaultComposeFiles, func(name string) bool { _, err := os.Stat(name); return err == nil })
		if i < 0 {
			return nil, fmt.Errorf("directory %s has no %s: specify the Compose file with --compose-file, or another directory with --path",
				job.Path, api.OrList(defaultComposeFiles...))
		}
		names = []string{defaultComposeFiles[i]}
	}
	f := &stackFiles{cli: cli, source: job.Source(job.Commit), input: compose.Input{
		Semantics: semanticsOf(job.Compose),
		Files:     names,
		Dir:       dir,
		Stdin:     cli.In,
		EnvFiles:  withoutEmpty(job.EnvFiles),
		Profiles:  withoutEmpty(job.Profiles),
		Remote:    true,
		KeysFlag:  "--age-secret",
		Decrypted: cli.Decrypted,
	}}
	if i := slices.IndexFunc(names, isArtifact); i >= 0 {
		return nil, errNoArtifacts(names[i])
	}
	if !job.Keys.IsZero() {
		f.input.Keys = &encrypted.Keys{}
		_ = f.input.Keys.Add("the stack's age keys", job.Keys) // A parse error is reported later if no key can decrypt a file.
	}
	// An entry without a value names a variable of the stack.
	isName := func(flag string) bool { return !strings.Contains(flag, "=") }
	f.input.Set = slices.DeleteFunc(withoutEmpty(job.Set), func(flag string) bool { return !isName(flag) })
	return f, f.setVariablesFrom(nil, slices.DeleteFunc(withoutEmpty(job.Env), isName), slices.DeleteFunc(withoutEmpty(job.Set), isName), false)
}

func withoutEmpty(list []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(text string) bool { return text == "" })
}
