package api

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Receiver is a destination to which the cluster sends alerts, such as a chat channel or an email address.
type Receiver struct {
	Meta
	ReceiverSpec
	// Open lists the unresolved alerts that have been reported to this alert receiver.
	Open []Alert `json:",omitempty"`
	// History holds the last alerts that were reported to this alert receiver, oldest first.
	History []AlertRecord `json:",omitempty"`
	// Announced has the IDs of the recent successful deployments that have been reported to this alert receiver.
	Announced []string `json:",omitempty"`
	// Queue holds the messages that the receiver has not accepted yet, oldest first. QueuedAt is when the
	// last message was queued. A heartbeat receiver has no queue, and its QueuedAt is written before each
	// ping to prove that the cluster has a quorum.
	Queue    []AlertMessage `json:",omitempty"`
	QueuedAt time.Time      `json:",omitzero"`
	SentAt   time.Time      `json:",omitzero"`
	Problem  string         `json:",omitempty"` // why the receiver has not accepted the first message in the queue
	// ProblemIsPublic is set if Problem contains no text from the receiver's response, and is therefore safe
	// to show.
	ProblemIsPublic bool `json:",omitempty"`
	// Refused maps each email address that the mail server rejected in the last attempt to the server's reply codes.
	Refused map[string]string `json:",omitempty"`
}

// Kind implements Object.
func (*Receiver) Kind() Kind { return KindReceiver }

// ReceiverSpec is the user's configuration of an alert receiver. URL and Secret are never shown after they
// are stored.
type ReceiverSpec struct {
	Name   string
	Type   ReceiverType
	URL    secret.Value
	Secret secret.Value `json:",omitzero"`  // a token, a password, or the key that signs webhook requests
	To     []string     `json:",omitempty"` // the email addresses or the Matrix room ID to send to
	From   string       `json:",omitempty"`
	// Title is the name that alert messages use for the cluster.
	Title string `json:",omitempty"`
	// Every is the interval between the pings of a heartbeat receiver.
	Every time.Duration `json:",omitempty"`
	ReceiverLimits
}

// ReceiverLimits selects the alerts that a receiver gets. In both lists, * matches any text.
type ReceiverLimits struct {
	// Stacks limits the receiver to alerts about these stacks. It then gets none about nodes or the whole cluster.
	Stacks []string `json:",omitempty"`
	// Kinds lists kinds of alerts. The default is all problems, but no successful deployments.
	Kinds []string `json:",omitempty"`
}

// HasLimits reports whether the receiver differs from the default, which gets all problems and nothing else.
func (l ReceiverLimits) HasLimits() bool { return len(l.Stacks)+len(l.Kinds) > 0 }

// GetsAllProblems reports whether the limits leave out no problem.
func (l ReceiverLimits) GetsAllProblems() bool {
	return len(l.Stacks) == 0 && (len(l.Kinds) == 0 || slices.Contains(l.Kinds, "*"))
}

// ReceiverType is the protocol or service through which an alert receiver is notified.
type ReceiverType string

// These are the supported types of alert receivers.
const (
	ReceiverSlack   ReceiverType = "slack"
	ReceiverMatrix  ReceiverType = "matrix"
	ReceiverNtfy    ReceiverType = "ntfy"
	ReceiverEmail   ReceiverType = "email"
	ReceiverWebhook ReceiverType = "webhook"

	ReceiverDiscord ReceiverType = "discord"
	ReceiverTeams   ReceiverType = "teams"
	// ReceiverHeartbeat is an external monitoring service. It gets periodic pings instead of alerts.
	ReceiverHeartbeat ReceiverType = "heartbeat"
)

// ReceiverRequest is a request to add an alert receiver.
type ReceiverRequest struct {
	ReceiverSpec
	NoTest bool `json:",omitempty"` // if true, the receiver is added without first sending it a test message
}

// ReceiverSummary describes an alert receiver without its secrets.
type ReceiverSummary struct {
	Name    string
	Type    ReceiverType
	Host    string
	To      []string  `json:",omitempty"`
	Open    int       // the number of unresolved alerts
	Waiting int       // the number of queued messages
	SentAt  time.Time `json:",omitzero"`
	Problem string    `json:",omitempty"`
	// Partial is set if the delivery error in Problem affects only some recipients, and the other recipients
	// still get the alert messages.
	Partial bool          `json:",omitempty"`
	Every   time.Duration `json:",omitempty"` // the ping interval of a heartbeat receiver
	ReceiverLimits
}

// Alert describes one problem in the cluster.
type Alert struct {
	// Kind is the type of the problem, such as "crash-loop". Name is the name of the affected object, such as
	// a service.
	Kind, Name string
	// Occasion distinguishes consecutive alerts with the same kind and name, such as two failed updates of
	// one service.
	Occasion string `json:",omitempty"`
	Summary  string
	Reason   string `json:",omitempty"`
	Command  string `json:",omitempty"` // a shoal command that shows more details about the problem
	Since    time.Time
}

// Deployed describes a successful deployment.
type Deployed struct {
	ID, Stack string
	Release   uint64
	At        time.Time
	Who       string `json:",omitempty"` // the user or token that has deployed
	// RollbackTo is the number of the release that a rollback has returned to.
	RollbackTo uint64 `json:",omitempty"`
	Commit     string `json:",omitempty"`
	IsModified bool   `json:",omitempty"` // the checkout had uncommitted changes
	// Author and Subject describe the commit of a stack that the cluster deploys from git.
	Author  string   `json:",omitempty"`
	Subject string   `json:",omitempty"`
	URLs    []string `json:",omitempty"` // the first URLs of the stack's routes
}

// AlertMessage tells a receiver which alerts have started firing or were resolved. It is also the request
// body of a webhook.
type AlertMessage struct {
	// ID identifies the message, and stays the same when delivery is retried.
	ID       string
	At       time.Time
	Firing   []Alert `json:",omitempty"`
	Resolved []Alert `json:",omitempty"`
	// Deployed lists successful deployments, and MoreDeployed counts those that are omitted.
	Deployed     []Deployed `json:",omitempty"`
	MoreDeployed int        `json:",omitempty"`
	// MoreFiring and MoreResolved count the alerts that are omitted from Firing and Resolved. Lost counts the
	// earlier messages that were dropped while the receiver was not accepting messages.
	MoreFiring   int  `json:",omitempty"`
	MoreResolved int  `json:",omitempty"`
	Lost         int  `json:",omitempty"`
	Test         bool `json:",omitempty"`
	// Done lists the email recipients that have received this message or were rejected permanently, while the
	// message is still queued for other recipients.
	Done []string `json:",omitempty"`
}

// AlertRecord is an alert in the history. Until is zero while the alert is firing.
type AlertRecord struct {
	Alert
	Until time.Time `json:",omitzero"`
}

// AlertList has the current and the past alerts of a cluster.
type AlertList struct {
	// Firing has the current problems. Since is zero for a problem that is not in the history yet.
	Firing []Alert `json:",omitempty"`
	// Past has the resolved alerts, newest first.
	Past []AlertRecord `json:",omitempty"`
	// Recorded is true if the cluster stores the history of alerts, which requires a receiver of all problems.
	// Otherwise, the history is only in the leader's memory.
	Recorded bool `json:",omitempty"`
}

// ReceiverRotation replaces the credentials of an alert receiver. An empty field keeps its value.
type ReceiverRotation struct {
	URL    secret.Value `json:",omitzero"`
	Secret secret.Value `json:",omitzero"`
}
