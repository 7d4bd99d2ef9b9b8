package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The events in this file are about the steps that the client takes. Package events has those of the leader.

// Applying is the event that reports that the deployment plan has passed all checks, and that its first step
// is about to run.
type Applying struct{ Plan *Plan }

// Detached is the event that reports that the client stopped waiting for the services because its context was
// canceled. The cluster continues the deployment.
type Detached struct{ Stack string }

// PreviewStarted means that the cluster has created or renewed a preview environment.
type PreviewStarted struct {
	Preview api.StackPreview
	Hosts   []string
	// HasRoutes is also true for routes whose domains the managers choose.
	HasRoutes bool
}

// BuildSkipped means that a service already runs an image that was built from the same files.
type BuildSkipped struct{ Service string }

// BuildStarted means that a node has begun to build an image. It is sent again if the build is retried.
type BuildStarted struct{ Service, Node, Platform string }

// BuildOutput is a piece of a build's output, which need not end with a newline.
type BuildOutput struct{ Service, Text string }

// BuildEnded means that the build for one platform is over. Err is nil if it has succeeded.
type BuildEnded struct {
	Service, Platform string
	Err               error
}

func (e Applying) String() string {
	if e.Plan.release == 0 {
		return ""
	}
	return fmt.Sprintf("Rolling back stack %s to release %d", e.Plan.Stack, e.Plan.release)
}

func (e Detached) String() string {
	return fmt.Sprintf("Operation continuing in background.\nUse `shoal stack ps %s` to check progress.", e.Stack)
}

func (e PreviewStarted) String() string {
	p := e.Preview
	text := fmt.Sprintf("Preview %s of stack %s stays until %s", p.Stack, p.Of, p.Until.Local().Format("2006-01-02 15:04 MST"))
	if len(e.Hosts) > 0 {
		text += "\nIts hosts: " + strings.Join(slices.Compact(slices.Sorted(slices.Values(e.Hosts))), ", ")
	}
	// The password stays out of the text, because the logs of CI jobs are often public.
	switch {
	case !e.HasRoutes || !p.IsPrivate():
	case p.LoginAt != "":
		text += "\nIt requires the login of " + p.LoginAt
	default:
		text += "\nIt requires a password, which 'shoal stack status " + p.Stack + "' shows"
	}
	return text
}

func (e BuildSkipped) String() string {
	return fmt.Sprintf("Building service %s: nothing has changed", e.Service)
}

func (e BuildStarted) String() string {
	return fmt.Sprintf("Building service %s on node %s (%s)", e.Service, e.Node, e.Platform)
}

func (e BuildOutput) String() string { return strings.TrimSuffix(e.Text, "\n") }

func (BuildEnded) String() string { return "" }
