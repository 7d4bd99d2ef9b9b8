package api

import (
	"cmp"
	"errors"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/mattn/go-shellwords"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// A one-off task runs a single command alongside the regular tasks of its service, with its own revision. It
// occupies no slot, receives no client traffic, and is never restarted.

// OneOffKind is the purpose of a one-off task. It appears in the task's name, as in web.before.
type OneOffKind string

// The kinds of one-off tasks.
const (
	OneOffBefore OneOffKind = "before" // The task runs the pre-update command from BeforeLabel.
	OneOffRun    OneOffKind = "run"    // The task runs a command for a client of "shoal run".
)

// OneOffLabel is the label that shows API clients the kind of a one-off task.
const OneOffLabel = "com.shoal.one-off"

// OneOff holds the additional fields of a one-off task.
type OneOff struct {
	Kind OneOffKind
	// Until is the time at which the task is stopped. For a pre-update command, it is zero until the command
	// is allowed to start. For a client's command, it is extended as long as the client stays connected.
	Until time.Time `json:",omitzero"`
	Size  Size      `json:",omitzero"` // Size is the initial size of the task's terminal.
	// Scope is set for a client that is restricted to certain stacks. It overrides the service's scope.
	Scope *Scope `json:",omitempty"`
	// GuardedImages is true if the image pull for a client's "shoal run" command must not connect to
	// node-local IP addresses; see OutboundLimit. It overrides the same setting of the user who submitted the
	// service's spec.
	GuardedImages bool `json:",omitempty"`
	// Detached is set once a command with RunOptions.Detach has started. Until no longer applies then.
	Detached bool `json:",omitempty"`
}

// OnlyForRunLabel marks a stopped service that exists only because "compose run" needs its spec. The next deployment of
// the service removes the label.
const OnlyForRunLabel = "com.shoal.only-for-run"

// IsOnlyForRun reports whether a service with these labels only provides the spec for one-off commands. To releases and to
// the commands of a project, such a service does not exist: "start" must not start a migration.
func IsOnlyForRun(labels map[string]string) bool {
	return labels[OnlyForRunLabel] != "" && KeepStopped(nil, labels)[StoppedLabel] != ""
}

// SourceOneOff is the Source of a deployment that only starts the dependencies of a one-off command, and of its release.
const SourceOneOff = "compose run"

// RunsOnce reports whether a task is meant to complete, so that stopping it loses work.
func (t *Task) RunsOnce() bool { return t.Iteration != nil || t.OneOff != nil }

// These labels configure the command that runs before a service update.
const (
	BeforeLabel           = SettingPrefix + "before"
	BeforeEntrypointLabel = BeforeLabel + ".entrypoint"
	BeforeTimeoutLabel    = BeforeLabel + ".timeout"
)

const (
	defaultBeforeTimeout = time.Hour
	maxBeforeTimeout     = 24 * time.Hour
	// maxBeforeCommand is the maximum length of a pre-update command in bytes. The limit exists because the
	// time to split a command into words grows quadratically with its length.
	maxBeforeCommand = 4096
)

// Hold delays the rollout of a service's new revision until the pre-update command from BeforeLabel has
// succeeded. In the meantime, the tasks keep running the spec in Service.Previous.
type Hold struct {
	Task string // Task is the ID of the task that runs the pre-update command.
	// Since is the number of the first revision that is held back. All later revisions are held back too.
	Since uint64
	// Interrupted is the state that the update to the previous spec had reached when it was interrupted.
	Interrupted swarm.UpdateState `json:",omitempty"`
	// Failed is the reason why the pre-update command failed. It is set only if the service could not roll
	// back to a previous spec.
	Failed string `json:",omitempty"`
}

// BeforeCommand is the command that runs before a service update, as written in the service's labels.
type BeforeCommand struct{ Args, Entrypoint string }

// BeforeOf returns the pre-update command from a service's labels. Args is empty if the service has no such command.
func BeforeOf(labels map[string]string) BeforeCommand {
	return BeforeCommand{Args: labels[BeforeLabel], Entrypoint: labels[BeforeEntrypointLabel]}
}

// BeforeTimeout returns the timeout for a service's pre-update command.
func BeforeTimeout(labels map[string]string) time.Duration {
	d, _ := parse.Duration(labels[BeforeTimeoutLabel]) // The label was validated when the service was stored.
	return cmp.Or(d, defaultBeforeTimeout)
}

// Words splits a command line into words like a shell, but performs no expansion. It rejects input that needs
// a real shell, such as a pipeline.
func Words(command string) ([]string, error) {
	if len(command) > maxBeforeCommand {
		return nil, errors.New("the command is too long")
	}
	p := shellwords.NewParser()
	p.ParseEnv, p.ParseBacktick = false, false
	words, err := p.Parse(command)
	if err == nil && (p.Position >= 0 || len(words) == 0) {
		err = errors.New("must be exactly one command, without shell operators")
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
		return errors.New("the timeout is too long")
	}
	return err
}

// These strings describe the pre-update command in the message of an update's status.
const (
	// BeforeWaits is the prefix of the update status message while the pre-update command has not finished.
	BeforeWaits = "update waits for " + BeforeLabel
	// BeforeFailed follows the task ID in the update status message after the pre-update command has failed.
	BeforeFailed = ": " + BeforeLabel + " failed: "
)

// RunOptions describes a command to run in a new container that is configured like the containers of a
// service. The options are sent as the first frame of the command's stream.
type RunOptions struct {
	Cmd []string `json:",omitempty"` // If Cmd is empty, the service's command is used.
	// If Entrypoint is nil, the service's entrypoint is used. An empty string means no entrypoint.
	Entrypoint *string  `json:",omitempty"`
	Image      string   `json:",omitempty"`
	User       string   `json:",omitempty"`
	Dir        string   `json:",omitempty"`
	Env        []string `json:",omitempty"` // Env is added to the service's environment variables.
	TTY        bool     `json:",omitempty"`
	Stdin      bool     `json:",omitempty"`
	Size       Size     `json:",omitzero"`

	// Detach ends the stream once the command has started. The only output is then the name of the task.
	Detach bool `json:",omitempty"`
	// Mounts are added to the service's mounts, and replace mounts with the same target.
	Mounts []mount.Mount `json:",omitempty"`
	// Ports are published in host mode. HostIPs restricts them, as HostIPLabel does.
	Ports   []swarm.PortConfig `json:",omitempty"`
	HostIPs HostIPs            `json:",omitempty"`
	// NodeID, if set, is the node that must run the command.
	NodeID string `json:",omitempty"`
}

// These frame kinds occur only in the stream of "shoal run". The client keeps its side of the stream open
// until it has received the result.
const (
	FrameSignal FrameKind = 'k' // The payload is a Linux signal number or a signal name.

	FrameStarted FrameKind = 'b' // The container is running and accepts input and signals.
	FrameTaken   FrameKind = 'a' // This frame acknowledges that the command has consumed one frame of standard input (FrameStdin).
)

// StdinWindow is the maximum number of unacknowledged input frames that a client may send. With this limit,
// input that the command does not read cannot delay signals or the detection of a client disconnect.
const StdinWindow = 16

// These are the exit codes for a command that could not be run. They are the same as for "docker run".
const (
	ExitNotRun        = 125
	ExitNotExecutable = 126
	ExitNotFound      = 127
)
