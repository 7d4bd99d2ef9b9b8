package api

import (
	"errors"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// This file has the types of the task tools: shoal port-forward, shoal cp and shoal debug.

// FrameTarget carries a ToolTarget. It is the first frame of a tool's response.
const FrameTarget FrameKind = 't'

// ToolTarget names the task that the leader has selected for a tool.
type ToolTarget struct {
	Task, Node string
	Warnings   []string `json:",omitempty"`
}

// ToolRequest asks a node to run a tool on one of its tasks. Exactly one of Forward, Copy, Debug, Signal, Processes
// and Import is set.
type ToolRequest struct {
	TaskID  string
	Forward *ForwardOptions `json:",omitempty"`
	Copy    *CopyOptions    `json:",omitempty"`
	Debug   *DebugOptions   `json:",omitempty"`
	// Signal and Processes act on the processes of the task's container.
	Signal    *SignalOptions  `json:",omitempty"`
	Processes *ProcessOptions `json:",omitempty"`
	// Import creates a volume from the archive in the stream. It needs no task.
	Import *JobVolume `json:",omitempty"`
	// RegistryAuths and PullLimit apply to the image of a debug container.
	RegistryAuths []secret.Value `json:",omitempty"`
	PullLimit     *OutboundLimit `json:",omitempty"`
}

// SignalOptions describe a signal for the main process of a task.
type SignalOptions struct {
	// Signal is a number, or a name such as HUP or SIGHUP. The engine knows which signals exist.
	Signal string
}

// Validate checks the options of a client.
func (o SignalOptions) Validate() error {
	const longestName = len("SIGRTMIN+15")
	if o.Signal == "" || len(o.Signal) > longestName {
		return fmt.Errorf("invalid Signal %q: must be the name or number of a signal", o.Signal)
	}
	return nil
}

// ProcessOptions ask for the processes of a task. They have no arguments for ps, which could show environment variables.
type ProcessOptions struct{}

// Validate checks the options of a client.
func (ProcessOptions) Validate() error { return nil }

// ForwardOptions describe one TCP connection to a task.
type ForwardOptions struct{ Port uint16 }

// Validate checks the options of a client.
func (o ForwardOptions) Validate() error {
	if o.Port == 0 {
		return errors.New("invalid Port 0: must be from 1 to 65535")
	}
	return nil
}

// CopyOptions describe a copy from or to a task. The files are sent as a tar archive.
type CopyOptions struct {
	// Path is the source or destination in the task, relative to the task's root directory.
	Path   string
	ToTask bool `json:",omitempty"`
	// Name is the top entry of the archive that is sent to the task, or "." for the contents of a directory, and IsDir is
	// its type. Without a name, the archive may have any entries, and Path must be an existing directory.
	Name  string `json:",omitempty"`
	IsDir bool   `json:",omitempty"`
	// FollowLink copies the target of Path from the task if Path is a symbolic link.
	FollowLink bool `json:",omitempty"`
}

// Validate checks the options of a client.
func (o CopyOptions) Validate() error {
	if o.Path == "" || strings.Contains(o.Path, "\x00") {
		return fmt.Errorf("invalid Path %q: must be a path in the task", o.Path)
	}
	if o.Name == ".." || strings.ContainsAny(o.Name, "/\x00") {
		return fmt.Errorf("invalid Name %q: must be a file name without a directory", o.Name)
	}
	return nil
}

// DebugOptions describe a debug container, which shares the network and process namespaces of a task.
type DebugOptions struct {
	Image      string
	Cmd        []string `json:",omitempty"` // Cmd replaces the image's entrypoint and command.
	User       string   `json:",omitempty"` // User defaults to the user of the task's main process.
	Env        []string `json:",omitempty"`
	TTY        bool     `json:",omitempty"`
	Stdin      bool     `json:",omitempty"`
	Privileged bool     `json:",omitempty"` // Privileged adds all capabilities, as it does for exec.
	Size       Size     `json:",omitzero"`
}

// Validate checks the options of a client.
func (o DebugOptions) Validate() error {
	if len(o.Cmd) > 0 && o.Cmd[0] == "" {
		return errors.New(`invalid command "": must name a program`)
	}
	return nil
}
