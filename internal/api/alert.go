package api

import (
	"time"

	"shoal/internal/secret"
)

// FeatureAlerts: the daemon knows receivers of alerts. A manager without it cannot read them.
const FeatureAlerts Feature = "alerts"

// Receiver is where the cluster sends messages about what is wrong.
type Receiver struct {
	Meta
	ReceiverSpec
	// Open are the alerts that it was told of, and that are not over.
	Open []Alert `json:",omitempty"`
	// Queue has the messages that it has not accepted yet, the oldest first, and QueuedAt is when the last was made.
	// A heartbeat has no queue. Its QueuedAt is written before each ping, to prove that the cluster has a quorum.
	Queue    []AlertMessage `json:",omitempty"`
	QueuedAt time.Time      `json:",omitzero"`
	SentAt   time.Time      `json:",omitzero"`
	Problem  string         `json:",omitempty"` // why it has not accepted the first
	// ProblemIsPublic is set if Problem has no text of the receiver. Earlier releases store such text, and drop this field.
	ProblemIsPublic bool `json:",omitempty"`
	// Refused has the codes of the mail server's reply for each email address that it refused at the last attempt.
	Refused map[string]string `json:",omitempty"`
}

// Kind implements Object.
func (*Receiver) Kind() Kind { return KindReceiver }

// ReceiverSpec is what a user says of a receiver. URL and Secret are never shown again.
type ReceiverSpec struct {
	Name   string
	Type   ReceiverType
	URL    secret.Value
	Secret secret.Value `json:",omitzero"`  // a token, a password, or the key of signatures
	To     []string     `json:",omitempty"` // addresses of email, or a room of Matrix
	From   string       `json:",omitempty"`
	// Title is what messages call the cluster.
	Title string `json:",omitempty"`
	// Every is the time between two pings of a heartbeat.
	Every time.Duration `json:",omitempty"`
}

// ReceiverType is the protocol of a receiver.
type ReceiverType string

// The types of receivers.
const (
	ReceiverSlack   ReceiverType = "slack"
	ReceiverMatrix  ReceiverType = "matrix"
	ReceiverNtfy    ReceiverType = "ntfy"
	ReceiverEmail   ReceiverType = "email"
	ReceiverWebhook ReceiverType = "webhook"

	ReceiverDiscord ReceiverType = "discord"
	ReceiverTeams   ReceiverType = "teams"
	// ReceiverHeartbeat is an outside monitor. It gets periodic pings instead of alerts.
	ReceiverHeartbeat ReceiverType = "heartbeat"
)

// NeedsDataSafety reports whether only managers with FeatureDataSafety know the type. Others would treat
// the receiver as a webhook.
func (t ReceiverType) NeedsDataSafety() bool {
	return t == ReceiverDiscord || t == ReceiverTeams || t == ReceiverHeartbeat
}

// ReceiverRequest adds a receiver.
type ReceiverRequest struct {
	ReceiverSpec
	NoTest bool `json:",omitempty"` // it need not accept a message first
}

// ReceiverSummary is what can be read of a receiver.
type ReceiverSummary struct {
	Name    string
	Type    ReceiverType
	Host    string
	To      []string  `json:",omitempty"`
	Open    int       // alerts
	Waiting int       // messages
	SentAt  time.Time `json:",omitzero"`
	Problem string    `json:",omitempty"`
	// Partial is set if Problem concerns only some recipients, and the others get the messages.
	Partial bool          `json:",omitempty"`
	Every   time.Duration `json:",omitempty"` // of a heartbeat
}

// Alert is one thing that is wrong.
type Alert struct {
	// Kind and Name say what it is about, such as "crash-loop" and a service.
	Kind, Name string
	// Occasion tells apart alerts that follow each other without a pause, such as two failed updates.
	Occasion string `json:",omitempty"`
	Summary  string
	Reason   string `json:",omitempty"`
	Command  string `json:",omitempty"` // that shows more
	Since    time.Time
}

// AlertMessage tells a receiver what has changed. It is the body of a webhook.
type AlertMessage struct {
	// ID is the same if the message is sent again.
	ID       string
	At       time.Time
	Firing   []Alert `json:",omitempty"`
	Resolved []Alert `json:",omitempty"`
	// MoreFiring and MoreResolved count those that are left out, and Lost the earlier messages that were
	// dropped while the receiver accepted none.
	MoreFiring   int  `json:",omitempty"`
	MoreResolved int  `json:",omitempty"`
	Lost         int  `json:",omitempty"`
	Test         bool `json:",omitempty"`
	// Done lists the recipients of an email that have got it, or were refused permanently, while it
	// still waits for others.
	Done []string `json:",omitempty"`
}
