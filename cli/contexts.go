package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/visible"
)

// With --context a,b a command is for several clusters: lists are read from all at once, and changes are made in turn.

var (
	// listsOfAll print one table, and nothing else on stdout.
	listsOfAll = []string{
		"config ls", "hook ls", "http ls", "network ls", "node ls", "notify ls", "policy ls", "quota ls", "registry ls", "role ls", "secret ls",
		"service ls", "service ps", "stack ls", "stack ps", "stack services", "token ls", "volume ls",
	}
	// inTurn are the commands that mean the same in each cluster, and that end.
	inTurn = []string{
		"config create", "config rm", "config update", "deploy", "doctor", "network create", "network rm", "notify add", "notify rm", "notify test",
		"policy rm", "policy set", "quota rm", "quota set", "role rm", "role set", "secret create", "secret rm", "secret update",
		"service create", "service restart", "service rm", "service rollback", "service run", "service scale", "service start", "service stop", "service update",
		"stack deploy", "stack plan", "stack rm", "stack rollback",
	}
)

// ofThisMachine reports whether a command asks no cluster that a context could name.
func ofThisMachine(name string) bool {
	words := strings.Fields(name)
	return slices.Contains([]string{"completion", "daemon", "login", "logout", "man", "system"}, words[1]) || name == "shoal stack config" || name == "shoal stack publish"
}

// listTimeout is how long a list waits for one cluster.
const listTimeout = 15 * time.Second

// ofCluster is a command line for one of several clusters.
type ofCluster func(ctx context.Context, login string, in io.Reader, out, errs io.Writer) (code int, msg string)

// runForAll runs a command for several logins. args are its name, flags and arguments.
func (s *invocation) runForAll(ctx context.Context, name string, own flags.Line, args []string) error {
	run := func(ctx context.Context, login string, in io.Reader, out, errs io.Writer) (int, string) {
		one := s.app.newInvocation(ctx, in, out, errs)
		defer one.Close()
		return one.ending(one.run(ctx, slices.Concat([]string{"shoal", "--context", login}, args)))
	}
	switch name = strings.TrimPrefix(name, "shoal "); {
	case slices.ContainsFunc(own.Flags, func(f string) bool { return strings.HasPrefix(f, "--if-index=") }):
		return errors.New("--if-index is about the state of one cluster: name one with --context")
	case slices.Contains(listsOfAll, name):
		return s.listAll(ctx, run)
	case slices.Contains(inTurn, name):
		return s.changeInTurn(ctx, run)
	}
	return fmt.Errorf("shoal %s is for one cluster: name one with --context, such as %s", name, s.Contexts[0])
}

// listAll prints the tables of all clusters as one. A cluster that does not answer hides no other.
func (s *invocation) listAll(ctx context.Context, run ofCluster) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	type answer struct {
		format.Collector
		errs bytes.Buffer
		code int
	}
	answers := make([]answer, len(s.Contexts))
	var asking sync.WaitGroup
	for i, name := range s.Contexts {
		asking.Go(func() {
			a, msg := &answers[i], ""
			if a.code, msg = run(ctx, name, strings.NewReader(""), &a.Collector, &a.errs); a.code != 0 && errors.Is(ctx.Err(), context.DeadlineExceeded) {
				msg = "no answer within " + listTimeout.String()
			}
			a.errs.WriteString(msg)
		})
	}
	asking.Wait()
	var all format.Collector
	var failed error
	for i, name := range s.Contexts {
		all.Add(&answers[i].Collector, "Context", name)
		for line := range strings.Lines(answers[i].errs.String()) {
			fmt.Fprintf(s.Err, "%s: %s\n", name, strings.TrimSuffix(line, "\n"))
		}
		if answers[i].code != 0 {
			failed = command.ExitError{Code: 1}
		}
	}
	if err := all.Flush(s.Out); err != nil {
		return err
	}
	return failed
}

// changeInTurn runs a command for one cluster after the other. A failure ends that: the first may be the one to try on.
func (s *invocation) changeInTurn(ctx context.Context, run ofCluster) error {
	var input bytes.Buffer // each gets the same
	var results []string
	code := 0
	for _, name := range s.Contexts {
		if ctx.Err() != nil {
			code = max(code, 1)
		}
		if code != 0 {
			results = append(results, name+": not tried")
			continue
		}
		fmt.Fprintf(s.Err, "==> %s\n", name)
		var msg string
		if code, msg = run(ctx, name, io.MultiReader(bytes.NewReader(input.Bytes()), io.TeeReader(s.In, &input)), s.Out, s.Err); msg != "" {
			fmt.Fprintln(s.Err, msg)
		}
		switch {
		case ctx.Err() != nil:
			code, results = max(code, 1), append(results, name+": interrupted")
		case code != 0:
			results = append(results, fmt.Sprintf("%s: failed with exit code %d", name, code))
		default:
			results = append(results, name+": done")
		}
	}
	fmt.Fprintln(s.Err, visible.Text(strings.Join(results, "; ")))
	if code != 0 {
		return command.ExitError{Code: code}
	}
	return nil
}
