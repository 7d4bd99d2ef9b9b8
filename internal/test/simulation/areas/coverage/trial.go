package coverage

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const checker = "results"

const (
	// commandTimeout is how long the operator waits for a command.
	commandTimeout = 30 * time.Second
	// faultsLastFor is how long after a fault the cluster may still be recovering from it.
	faultsLastFor = time.Minute
)

// trial is one step that tries a feature. After the first command that fails, it skips all further commands and
// checks, so that an action reads as a plain sequence.
type trial struct {
	*play.Run
	// name is the name of the objects that the trial creates. No other step uses it.
	name string
	// receiver stands for all servers outside the cluster that the cluster sends requests to.
	receiver *outside.Webhooks
	// isScenario is true for an action that only written stories use. Nothing excuses its failure.
	isScenario bool

	began    time.Time
	nodes    string // see nodeStates
	gaveUp   bool
	cleanups []string
}

func newTrial(r *play.Run, number int, receiver *outside.Webhooks) *trial {
	return &trial{Run: r, name: fmt.Sprint("trial", number), receiver: receiver, began: time.Now(), nodes: nodeStates(r)}
}

// attempt runs a command that may fail. The command's words are separated by spaces, and NAME stands for the trial's name.
func (t *trial) attempt(line, stdin string) world.Outcome {
	if t.gaveUp {
		return world.Outcome{Code: 1}
	}
	args := strings.Fields(strings.ReplaceAll(line, "NAME", t.name))
	return t.Manager().Run(world.Command{Args: args, Stdin: stdin, Timeout: commandTimeout})
}

// run runs a command that the rest of the trial depends on, and returns its output.
func (t *trial) run(line string) string { return t.feed(line, "") }

// feed is run for a command that reads its standard input.
func (t *trial) feed(line, stdin string) string {
	outcome := t.attempt(line, stdin)
	if !outcome.OK() {
		t.giveUp(fmt.Sprintf("%q has failed: %s", line, outcome))
	}
	return outcome.Stdout
}

// giveUp skips the rest of the trial after a request has failed. Without a disturbance, the failure is a violation.
func (t *trial) giveUp(why string) {
	t.expect(false, "%s", why)
	t.gaveUp = true
}

// atEnd adds a command that runs when the trial ends, even if the trial has given up. The last one added runs first.
func (t *trial) atEnd(line string) {
	if !t.gaveUp {
		t.cleanups = append(t.cleanups, line)
	}
}

func (t *trial) end() {
	t.gaveUp = false
	for _, line := range slices.Backward(t.cleanups) {
		t.attempt(line, "")
	}
}

// call sends a request that no command sends to the API of a manager.
func call[T any](t *trial, send func(context.Context, *client.Client) (T, error)) (result T) {
	if t.gaveUp {
		return result
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	result, err := send(ctx, client.NewUnix(t.Manager().Socket))
	if err != nil {
		t.giveUp(fmt.Sprintf("the request for a %T has failed: %v", result, err))
	}
	return result
}

// textOf returns the body of a response.
func textOf(response *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// expect reports a violation unless a condition holds, or the trial was disturbed. The message says what is wrong.
func (t *trial) expect(holds bool, format string, args ...any) {
	switch {
	case t.gaveUp:
	case holds:
		t.Reach("checked: the result of a feature")
	case t.isScenario || t.isUndisturbed():
		t.Violationf(checker, format, args...)
	default:
		t.Tracef("not a violation, because the cluster was disturbed: "+format, args...)
	}
}

// expectText is expect for an output that must contain a text.
func (t *trial) expectText(what, output, wanted string) {
	t.expect(strings.Contains(output, wanted), "%s does not have %q: %.500q", what, wanted, output)
}

// expectListed runs a command that lists names, and requires that it has or does not have the trial's name.
func (t *trial) expectListed(line string, wanted bool) {
	output := t.run(line)
	t.expect(slices.Contains(strings.Fields(output), t.name) == wanted, "%q is wrong about %s, which exists: %t; it prints %q", line, t.name, wanted, output)
}

// expectSoon is expect for a condition that must become true within a time.
func (t *trial) expectSoon(timeout time.Duration, what string, condition func() bool) {
	if !t.gaveUp {
		t.expect(world.Until(timeout, condition), "%s has not happened within %s", what, timeout)
	}
}

// expectRefusal runs a command that must fail, and whose error must name a reason.
func (t *trial) expectRefusal(line, reason string) {
	outcome := t.attempt(line, "")
	t.expect(!outcome.OK(), "%q has succeeded, but must be refused with %q", line, reason)
	t.expectText(fmt.Sprintf("the error of %q", line), outcome.Stderr, reason)
}

// isUndisturbed reports whether no fault and no change of the nodes can have affected the trial.
func (t *trial) isUndisturbed() bool {
	since := t.began.Add(-faultsLastFor)
	held := func(kind play.FactKind) bool { return t.Facts.HeldSince(since, play.Fact{Kind: kind}) }
	return !held(play.Fault) && !held(play.StateReplaced) && !held(play.Retired) && nodeStates(t.Run) == t.nodes
}

// nodeStates returns a text that changes whenever a node joins, leaves or changes.
func nodeStates(r *play.Run) string {
	var states []string
	for n := range r.State().Nodes.All() {
		states = append(states, fmt.Sprint(n.ID, n.Version))
	}
	slices.Sort(states)
	return strings.Join(states, " ")
}

// startService creates a service with the trial's name, waits until it runs, and returns its container.
func (t *trial) startService(flags, image string) play.Container {
	t.requireActiveNode()
	t.atEnd("service rm NAME")
	t.run("service create --quiet --name NAME --update-monitor 1s " + flags + " " + image)
	running := t.Running(t.name)
	if len(running) == 0 {
		t.gaveUp = true
		return play.Container{}
	}
	return running[0]
}

// requireActiveNode skips the rest of the trial if other areas have left no node that accepts tasks.
func (t *trial) requireActiveNode() {
	for n := range t.State().Nodes.All() {
		if n.Spec.Availability == swarm.NodeAvailabilityActive {
			return
		}
	}
	t.gaveUp = true
}

// hasReceived reports whether the server outside the cluster has got a request with a text at the trial's URL.
func (t *trial) hasReceived(text string) bool {
	return slices.ContainsFunc(t.receiver.Received(t.name), func(w outside.Webhook) bool { return strings.Contains(string(w.Body), text) })
}
