package api

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/mattn/go-shellwords"
)

// A one-off task runs one command beside the tasks of its service, with a revision of its own. It fills no
// slot, gets no clients, and is never started again.

// OneOffKind says why a one-off task runs. It is part of the task's name: web.before.
type OneOffKind string

// The kinds of one-off tasks.
const (
	OneOffBefore OneOffKind = "before" // for BeforeLabel
	OneOffRun    OneOffKind = "run"    // for a client of "shoal run"
)

// OneOffLabel has the kind of a one-off task, among the labels that clients see of it.
const OneOffLabel = "com.shoal.one-off"

// OneOff is what a task has if it is one.
type OneOff struct {
	Kind OneOffKind
	// Until is when it is stopped. It is zero until the command before an update may start; that of a
	// client is renewed while the client is connected.
	Until time.Time `json:",omitzero"`
	Size  Size      `json:",omitzero"`  // of its terminal at the start
	Scope *Scope    `json:",omitempty"` // of a client who is limited to stacks; it replaces the service's
	// GuardedImages replaces that of the service's requester, for the command of a client.
	GuardedImages bool `json:",omitempty"`
}

// RunsOnce reports whether a task is meant to complete, so that stopping it loses work.
func (t *Task) RunsOnce() bool { return t.Iteration != nil || t.OneOff != nil }

// Labels for the command before an update.
const (
	BeforeLabel           = SettingPrefix + "before"
	BeforeEntrypointLabel = BeforeLabel + ".entrypoint"
	BeforeTimeoutLabel    = BeforeLabel + ".timeout"
)

const (
	defaultBeforeTimeout = time.Hour
	maxBeforeTimeout     = 24 * time.Hour
	maxBeforeCommand     = 4096 // bytes; splitting takes a time that grows with the square
)

// Hold keeps the tasks of a service from getting its revision until the command of BeforeLabel has
// succeeded. Meanwhile, Service.Previous is the spec that they run.
type Hold struct {
	Task string // ID of the one that runs the command
	// Since is the number of the first revision that waits; later ones do, too.
	Since uint64
	// Interrupted is the state that the update to the previous spec was in.
	Interrupted swarm.UpdateState `json:",omitempty"`
	// Failed is why the command has failed, if the service could not return to a previous spec.
	Failed string `json:",omitempty"`
}

// BeforeCommand is the command before an update, as the labels have it.
type BeforeCommand struct{ Args, Entrypoint string }

// BeforeOf returns the command that a service's labels name; Args is "" if there is none.
func BeforeOf(labels map[string]string) BeforeCommand {
	return BeforeCommand{Args: labels[BeforeLabel], Entrypoint: labels[BeforeEntrypointLabel]}
}

// BeforeTimeout returns how long the command may take.
func BeforeTimeout(labels map[string]string) time.Duration {
	d, _ := time.ParseDuration(labels[BeforeTimeoutLabel]) // validated when the service was stored
	return cmp.Or(d, defaultBeforeTimeout)
}

// Words splits a command as a shell does, but expands nothing. It refuses what only a shell could run.
func Words(command string) ([]string, error) {
	if len(command) > maxBeforeCommand {
		return nil, errors.New("too long")
	}
	p := shellwords.NewParser()
	p.ParseEnv, p.ParseBacktick = false, false
	words, err := p.Parse(command)
	if err == nil && (p.Position >= 0 || len(words) == 0) {
		err = errors.New("no single command")
	}
	return words, err
}

func readWords(v string, _ *Settings) error {
	_, err := Words(v)
	return err
}

func readBeforeTimeout(v string, _ *Settings) error {
	d, err := settingDuration(v)
	if err == nil && d > maxBeforeTimeout {
		return errors.New("too long")
	}
	return err
}

// Clients read the state of the command in the message of the update's status, as Docker's types have no
// field for it.
const (
	// BeforeWaits begins the message while the command has not ended.
	BeforeWaits = "update waits for " + BeforeLabel
	// BeforeFailed follows the ID of the task in the message after a failure.
	BeforeFailed = ": " + BeforeLabel + " failed: "
)

// BeforeRuns reports whether an update waits for its command.
func BeforeRuns(u *swarm.UpdateStatus) bool {
	return u != nil && strings.HasPrefix(u.Message, BeforeWaits)
}

// BeforeFailure returns the task whose command made an update fail, and why; "" if none did.
func BeforeFailure(u *swarm.UpdateStatus) (taskID, why string) {
	if u == nil {
		return "", ""
	}
	head, why, ok := strings.Cut(u.Message, BeforeFailed)
	if !ok {
		return "", ""
	}
	return head[strings.LastIndexByte(head, ' ')+1:], why
}

// BeforeStuck reports whether a service cannot go on until its command is tried again.
func BeforeStuck(u *swarm.UpdateStatus) bool {
	task, _ := BeforeFailure(u)
	return task != "" && u.State == swarm.UpdateStatePaused
}

// RunOptions describe a command to run in a container like those of a service. They are the first frame of
// its stream.
type RunOptions struct {
	Cmd        []string `json:",omitempty"` // none for the service's own
	Entrypoint *string  `json:",omitempty"` // nil for the service's, "" for none
	Image      string   `json:",omitempty"`
	User       string   `json:",omitempty"`
	Dir        string   `json:",omitempty"`
	Env        []string `json:",omitempty"` // beside the service's
	TTY        bool     `json:",omitempty"`
	Stdin      bool     `json:",omitempty"`
	Size       Size     `json:",omitzero"`
}

// Frames that only such a stream has. The client keeps its side open until it has the result.
const (
	FrameSignal FrameKind = 'k' // the signal's number on Linux, or its name

	FrameStarted FrameKind = 'b' // the container runs, and takes input and signals
	FrameTaken   FrameKind = 'a' // the command has taken one FrameStdin
)

// StdinWindow is how many frames of input a client may send that have not been taken. Input that a command
// does not read then holds up neither signals nor the news that the client is gone.
const StdinWindow = 16

// Exit codes of a command that did not run, as with "docker run".
const (
	ExitNotRun        = 125
	ExitNotExecutable = 126
	ExitNotFound      = 127
)
