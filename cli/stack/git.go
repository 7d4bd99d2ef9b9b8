package stack

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/internal/api"
	"shoal/internal/notify"
)

// gitStacks is the path of the stacks that follow a repository.
const gitStacks = "/shoal/git-stacks"

func gitPath(stack string) string { return gitStacks + "/" + url.PathEscape(stack) }

func gitFlags() flags.Set {
	return flags.Set{
		flags.Text("git", "", "Address of a repository: the managers deploy its present commit, and each later one"),
		flags.Text("ref", "", "Branch, tag or commit of --git (default its default branch)"),
		flags.Text("path", "", "Folder of --git that has the Compose file"),
		flags.Text("git-secret", "", "Secret with an SSH key, TOKEN or USER:TOKEN for --git"),
		flags.Text("git-status-secret", "", "Secret with a token that sets the status of commits (default --git-secret)"),
		flags.Text("git-host-key", "", "Fingerprint of the SSH server (default the first that it shows)"),
		flags.Text("age-secret", "", "Secret with the age keys that decrypt files of --git"),
	}
}

// withGit are the other flags of stack deploy that can be given with --git.
var withGit = []string{"compose-file", "env", "set", "env-file", "profile", "prune", "build", "resolve-image", "timeout", "detach", "quiet"}

// checkGitFlags refuses flags that would have no effect.
func checkGitFlags(in command.Input) error {
	own := gitFlags().Names()
	for _, name := range in.Names() {
		switch git := in.Changed("git"); {
		case !in.Changed(name):
		case !git && slices.Contains(own, name):
			return fmt.Errorf("--%s needs --git", name)
		case git && name == "with-registry-auth":
			return errors.New(`--with-registry-auth cannot be used with --git: log the cluster in with "shoal registry login"`)
		case git && name == "decrypt":
			return errors.New("--decrypt cannot be used with --git: put the keys into a secret, and name that with --age-secret")
		case git && !slices.Contains(own, name) && !slices.Contains(withGit, name):
			return fmt.Errorf("--%s cannot be used with --git", name)
		}
	}
	return nil
}

// deployFromGit has the managers follow a repository, and shows their deployment of its present commit.
func deployFromGit(ctx context.Context, cli *command.CLI, in command.Input) error {
	if len(in.Args) > 1 || isArtifact(in.Args[0]) {
		return errors.New("with --git, the only argument is the name of the stack")
	}
	if err := validStacks(in.Args); err != nil {
		return err
	}
	spec := api.GitSpec{
		Stack: in.Args[0], URL: strings.TrimSpace(in.Text("git")), Ref: in.Text("ref"), Path: in.Text("path"), HostKey: in.Text("git-host-key"),
		Credentials: in.Text("git-secret"), StatusToken: in.Text("git-status-secret"), AgeKeys: in.Text("age-secret"),
		Files: in.List("compose-file"), Env: in.List("env"), EnvFiles: in.List("env-file"), Profiles: in.List("profile"),
		Prune: in.Bool("prune"), Build: in.Bool("build"), ResolveImage: in.Text("resolve-image"), Timeout: flags.Get[time.Duration](in.Set, "timeout"),
	}
	for _, setting := range in.List("set") {
		name, value, err := settingOf(setting, os.LookupEnv)
		if err != nil {
			return notBegun(ctx, cli, spec.Stack, err)
		}
		spec.Set = append(spec.Set, name+"="+value)
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	var g api.GitStatus
	if err := cli.Ask(ctx, http.MethodPost, gitStacks, spec, &g); err != nil {
		return notBegun(ctx, cli, spec.Stack, err)
	}
	if spec.Credentials != "" && strings.HasPrefix(spec.URL, "http://") {
		cli.Warn([]string{"over http://, the credentials are not encrypted"})
	}
	if !in.Bool("quiet") {
		fmt.Fprintf(cli.Out, "Stack %s follows %s\n", g.Stack, followed(&g.GitSpec))
		if g.HostKey != "" && spec.HostKey == "" {
			fmt.Fprintf(cli.Out, "The server's host key is %s; no other one will be accepted\n", g.HostKey)
		}
	}
	if in.Bool("detach") {
		return nil
	}
	return awaitCommit(ctx, cli, g.GitStack, in.Bool("quiet"))
}

// followed names what a stack follows.
func followed(s *api.GitSpec) string {
	if s.Ref == "" {
		return s.URL
	}
	return s.Ref + " of " + s.URL
}

// awaitCommit prints the output of the deployment that a request has led to, and returns its result.
func awaitCommit(ctx context.Context, cli *command.CLI, asked api.GitStack, quiet bool) error {
	var shown api.GitDeployment
	answered := time.Now()
	for range notify.Every(ctx, command.PollEvery) {
		var g api.GitStatus
		err := cli.Ask(ctx, http.MethodGet, gitPath(asked.Stack), nil, &g)
		switch {
		case err == nil:
			answered = time.Now()
		case errdefs.IsNotFound(err) || time.Since(answered) > command.UnreachableFor:
			return err
		}
		if err != nil || g.Looked < asked.Asked {
			continue
		}
		if g.Last == nil || g.Last.Given < asked.Given {
			return fmt.Errorf("repository %s: %s; the managers try again each minute", g.URL, g.Problem)
		}
		if !quiet {
			fmt.Fprint(cli.Out, news(&shown, g.Last))
			shown = *g.Last
		}
		switch last := g.Last; last.State {
		case api.GitDeploying:
		case api.GitDeployed:
			return nil
		case api.GitRefused:
			return command.ExitError{Code: last.ExitCode, Msg: last.String() + "\nNothing was changed. The stack gets the next commit."}
		default:
			return command.ExitError{Code: last.ExitCode, Msg: last.String()}
		}
	}
	if !quiet {
		fmt.Fprintf(cli.Out, "Operation continuing in background.\nUse `shoal stack status %s` to check progress.\n", asked.Stack)
	}
	return nil
}

// news returns what a deployment has printed since an earlier look.
func news(was, is *api.GitDeployment) string {
	text, seen := "", was.Skipped+len(was.Output)
	if !was.StartedAt.Equal(is.StartedAt) {
		text, seen = fmt.Sprintf("Deploying commit %s: %s\n", api.ShortCommit(is.Commit), is.Subject), 0
	}
	if seen < is.Skipped {
		text, seen = text+"...\n", is.Skipped
	}
	return text + is.Output[min(seen-is.Skipped, len(is.Output)):]
}

// usualFiles are the names of Compose files, in the order in which they are looked for.
var usualFiles = []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml", "stack.yaml", "stack.yml", "docker-stack.yml"}

// CommitArgs returns the command line that deploys a commit. It is called at the top of the commit's files, and
// changes to the folder that the command runs in.
func CommitArgs(s api.GitSpec) ([]string, error) {
	if err := os.Chdir(s.Path); err != nil {
		return nil, fmt.Errorf("--path %s: the commit has no such folder", s.Path)
	}
	if len(s.Files) == 0 {
		i := slices.IndexFunc(usualFiles, func(name string) bool { _, err := os.Stat(name); return err == nil })
		if i < 0 {
			return nil, fmt.Errorf("folder %s has no %s: name the file with --compose-file, or another folder with --path", s.Path, api.OrList(usualFiles...))
		}
		s.Files = usualFiles[i : i+1]
	}
	args := []string{"stack", "deploy", "--timeout=" + s.ConvergeWithin().String()}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, "--"+flag+"="+value)
			}
		}
	}
	add("compose-file", s.Files...)
	add("env", s.Env...)
	add("set", s.Set...)
	add("env-file", s.EnvFiles...)
	add("profile", s.Profiles...)
	add("resolve-image", s.ResolveImage)
	add("prune", fmt.Sprint(s.Prune))
	if s.Build {
		add("build", "true")
	}
	return append(args, "--", s.Stack), nil
}

// warnIfFollowed says that the next commit takes back a deployment or rollback by hand.
func (d *deployment) warnIfFollowed(ctx context.Context) {
	var g api.GitStatus
	if d.Checkout == nil && d.Ask(ctx, http.MethodGet, gitPath(d.stack.Name), nil, &g) == nil {
		d.Warn([]string{fmt.Sprintf("stack %s follows %s, and gets its next commit: \"shoal stack unfollow %[1]s\" ends that", g.Stack, followed(&g.GitSpec))})
	}
}
