package stack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/git"
)

// GitFlags returns the flags with which a command deploys from a git repository.
func GitFlags() flags.Set {
	return flags.Set{
		flags.Text("git", "", "URL of a git repository; the managers deploy its current commit and every later commit"),
		flags.Text("ref", "", "Branch, tag or commit of the --git repository (default: the repository's default branch)"),
		flags.Text("path", "", "Directory in the --git repository that contains the Compose file"),
		flags.Text("git-secret", "", "Name of the secret with the credentials for --git: an SSH key, TOKEN or USER:TOKEN"),
		flags.Text("git-status-secret", "", "Name of the secret with the token used to report commit statuses to the git server (default --git-secret)"),
		flags.Text("git-status-url", "", "Base URL of the git server's API for commit statuses (default: derived from --git)"),
		flags.Text("git-host-key", "", "Fingerprint of the git server's SSH host key (default: trust the first key that the server presents)"),
		flags.Text("age-secret", "", "Name of the secret with the age keys that decrypt files in the --git repository"),
		flags.List("wait-for-check", "", "Deploy a commit of the --git repository only after this check or commit status has succeeded, or none (default: the current checks)"),
		flags.List("preview-branches", "", "Keep a preview environment for each branch of the --git repository that matches this pattern"),
		flags.List("preview-allow", "", "Allow the previews of branches \"public\", \"ports\", or a privilege such as secret:NAME or network:NAME"),
	}
}

// flagsAllowedWithGit lists the other "stack deploy" flags that can be combined with --git.
var flagsAllowedWithGit = []string{
	"compose", "compose-file", "env", "set", "env-file", "profile", "prune", "build", "resolve-image", "timeout", "detach", "quiet", "yes", "ttl",
}

// checkGitFlags rejects git flags that are given without --git, and other flags that would have no effect with --git.
func checkGitFlags(in command.Input, allowed []string) error {
	own := GitFlags().Names()
	for _, name := range in.Names() {
		switch fromGit := in.Changed("git"); {
		case !in.Changed(name):
		case !fromGit && slices.Contains(own, name):
			return fmt.Errorf("--%s needs --git", name)
		case fromGit && name == "with-registry-auth":
			return errors.New(`--with-registry-auth cannot be used with --git: store the registry credentials in the cluster with "shoal registry login"`)
		case fromGit && name == "decrypt":
			return errors.New("--decrypt cannot be used with --git: put the decryption keys into a secret, and pass its name to --age-secret")
		case fromGit && !slices.Contains(own, name) && !slices.Contains(allowed, name):
			return fmt.Errorf("--%s cannot be used with --git", name)
		}
	}
	return nil
}

// questionPlainHTTP means that a git server would get a secret unencrypted.
const questionPlainHTTP api.QuestionKind = "plain-http"

// confirmPlainHTTP asks before the leader first sends a secret unencrypted. It does that during the request for the new
// settings, even if the request then fails.
func confirmPlainHTTP(ctx context.Context, cli *command.CLI, in command.Input, next, current *api.GitSpec) error {
	sent := git.PlainHTTPWarning(next)
	if sent == "" || sent == git.PlainHTTPWarning(current) {
		warn(cli, sent)
		return nil
	}
	text := "with these settings, " + sent + ": use an https:// or SSH URL"
	return cli.AskOrWarn(ctx, in, []api.Question{{Kind: questionPlainHTTP, Subject: next.Stack, Text: text}})
}

// deployFromGit tells the managers to deploy a stack from a git repository, and shows the progress of
// deploying the current commit.
func deployFromGit(ctx context.Context, cli *command.CLI, in command.Input) error {
	if len(in.Args) > 1 || isArtifact(in.Args[0]) {
		return errors.New("with --git, the only argument is the name of the stack")
	}
	if err := validStacks(in.Args); err != nil {
		return err
	}
	spec := gitSpecOf(in)
	spec.Stack, spec.Compose = in.Args[0], in.Bool("compose")
	spec.Files, spec.Env = in.List("compose-file"), in.List("env")
	spec.Prune, spec.Build = in.Bool("prune"), in.Bool("build")
	spec.ResolveImage, spec.Timeout = in.Text("resolve-image"), flags.Get[time.Duration](in.Set, "timeout")
	for _, setting := range in.List("set") {
		name, value, err := settingOf(setting, os.LookupEnv)
		if err != nil {
			return reportEarlyFailure(ctx, cli, spec.Stack, err)
		}
		spec.Set = append(spec.Set, name+"="+value)
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	g, err := setGitStack(ctx, cli, in, spec)
	if err != nil || in.Bool("detach") {
		return err
	}
	return awaitCommit(ctx, cli, g, in.Bool("quiet"))
}

// gitSpecOf returns the settings that "stack deploy --git" and "up --git" take from the same flags.
func gitSpecOf(in command.Input) api.GitSpec {
	return api.GitSpec{
		URL: strings.TrimSpace(in.Text("git")), Ref: in.Text("ref"), Path: in.Text("path"), HostKey: in.Text("git-host-key"),
		Credentials: in.Text("git-secret"), StatusToken: in.Text("git-status-secret"), StatusURL: in.Text("git-status-url"),
		AgeKeys: in.Text("age-secret"), EnvFiles: in.List("env-file"), Profiles: in.List("profile"),
		PreviewBranches: in.List("preview-branches"), PreviewAllow: in.List("preview-allow"),
		PreviewTTL: flags.Get[time.Duration](in.Set, "ttl"),
	}
}

// setGitStack stores the git settings of a stack, which makes the leader deploy the current commit.
func setGitStack(ctx context.Context, cli *command.CLI, in command.Input, spec api.GitSpec) (api.GitStack, error) {
	current, err := cli.Cluster().GitStack(ctx, spec.Stack)
	if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) {
		return api.GitStack{}, reportEarlyFailure(ctx, cli, spec.Stack, fmt.Errorf("read the git settings of stack %s: %w", spec.Stack, err))
	}
	spec.WaitForChecks = requiredChecks(cli, in, &current.GitSpec)
	if err := confirmPlainHTTP(ctx, cli, in, &spec, &current.GitSpec); err != nil {
		return api.GitStack{}, reportEarlyFailure(ctx, cli, spec.Stack, err)
	}
	g, err := cli.Cluster().SetGitStack(ctx, spec)
	if err != nil {
		return api.GitStack{}, reportEarlyFailure(ctx, cli, spec.Stack, err)
	}
	if !in.Bool("quiet") {
		fmt.Fprintf(cli.Out, "Stack %s is deployed automatically from %s\n", g.Stack, deploy.Followed(&g.GitSpec))
		if g.HostKey != "" && spec.HostKey == "" {
			fmt.Fprintf(cli.Out, "The git server's SSH host key is %s; no other key will be accepted\n", g.HostKey)
		}
	}
	return g.GitStack, nil
}

// awaitCommit waits for the git deployment that the request triggered, prints its output, and returns its result.
func awaitCommit(ctx context.Context, cli *command.CLI, asked api.GitStack, quiet bool) error {
	var shown api.GitDeployment
	checks := checkWaiter{cli: cli, quiet: quiet, began: time.Now()}
	var due time.Time
	for changes := cli.Cluster().Changes(); changes.WaitUntil(ctx, due); {
		due = time.Time{}
		g, err := cli.Cluster().GitStack(ctx, asked.Stack)
		if err != nil && (errdefs.IsNotFound(err) || changes.Failed() > command.UnreachableFor) {
			return err
		}
		if err != nil || g.Looked < asked.Asked {
			continue
		}
		if checks.isBlocked(&asked, &g.GitStack) {
			if err := checks.observe(&g.GitStack); err != nil {
				return err
			}
			due = checks.began.Add(g.ConvergeWithin())
			continue
		}
		if g.Last == nil || g.Last.Given < asked.Given {
			return fmt.Errorf("repository %s: %s; the managers try again each minute", g.URL, g.Problem)
		}
		if !quiet {
			fmt.Fprint(cli.Out, outputSince(&shown, g.Last))
			shown = *g.Last
		}
		switch last := g.Last; last.State {
		case api.GitDeploying:
		case api.GitDeployed:
			return nil
		case api.GitRefused:
			next := "The next commit will be deployed automatically."
			if last.AwaitsRegistry() {
				next = "The managers will try this commit again."
			}
			return command.ExitError{Code: last.ExitCode, Msg: last.String() + "\nNothing was changed. " + next}
		default:
			return command.ExitError{Code: last.ExitCode, Msg: last.String()}
		}
	}
	if !quiet {
		fmt.Fprintf(cli.Out, "Operation continuing in background.\nUse `shoal stack status %s` to check progress.\n", asked.Stack)
	}
	return command.ErrInterrupted
}

// outputSince returns the output that a git deployment has printed since the previous read.
func outputSince(was, is *api.GitDeployment) string {
	text, seen := "", was.Skipped+len(was.Output)
	if !was.StartedAt.Equal(is.StartedAt) {
		text, seen = fmt.Sprintf("Deploying commit %s: %s\n", api.ShortCommit(is.Commit), is.Subject), 0
	}
	if seen < is.Skipped {
		text, seen = text+"...\n", is.Skipped
	}
	return text + is.Output[min(seen-is.Skipped, len(is.Output)):]
}
