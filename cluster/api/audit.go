package api

import "time"

// AuditEntry is one entry of the audit log. It records a change that a caller made, or a request that was
// denied. The entry's JSON is hashed exactly as it was first written, so Hash must remain the last field.
type AuditEntry struct {
	Number uint64    `json:",omitempty"` // the entry's sequence number, starting at 1 and without gaps
	Time   time.Time `json:",omitzero"`
	// Means is the method by which the caller was authenticated, or "" if the cluster itself made the change.
	// See access.Caller.
	Means      string `json:",omitempty"`
	User       string `json:",omitempty"`
	Person     string `json:",omitempty"` // the unverified name from PersonHeader
	Credential string `json:",omitempty"` // ID of the token or certificate
	From       string `json:",omitempty"` // the client's IP address; "" for a client on the node itself
	Node       string `json:",omitempty"` // the node that received the request
	// OnBehalf is set if the cluster made the change automatically, as a result of an earlier request by the user.
	OnBehalf bool   `json:",omitempty"`
	Action   string // the action, such as create, update or remove
	Kind     string // the kind of the affected object, such as service
	ID       string `json:",omitempty"`
	Name     string `json:",omitempty"`
	Stack    string `json:",omitempty"`
	// Changes lists the changes to the object, without values that may be secrets.
	Changes []string `json:",omitempty"`
	// Refused is the reason why the request was denied, or "" if the change was made.
	Refused string `json:",omitempty"`
	// Folded is the number of additional requests by the same caller that this entry summarizes, because
	// there were too many to log individually.
	Folded uint64 `json:",omitempty"`
	// Hash is the SHA-256 of the previous entry's Hash followed by this entry's JSON without
	// Hash, in hexadecimal.
	Hash string `json:",omitempty"`
}

// Audit holds the audit log entries of one store transaction, and is written by that same transaction. The
// leader soon moves the entries into a compressed block of the log (AuditBlock). Audit objects are ordered by
// the raft index of their transaction (Meta.Version).
type Audit struct {
	Meta
	Entries []AuditEntry
}

// AuditBlock holds consecutive entries of the audit log. Its ID is the number of the first entry that the
// block had when it was written, in hexadecimal.
type AuditBlock struct {
	Meta
	First, Last uint64 // the numbers of the block's first and last entries; the block is empty if Last is less than First
	Until       time.Time
	Before      string // the hash of the audit log entry that precedes the block's first entry
	Hash        string // the hash of the block's last entry
	Data        []byte `json:",omitempty"` // a line of JSON for each entry, compressed with deflate
}

// AuditDelivery records how much of the audit log has been sent to its external receiver.
type AuditDelivery struct {
	Meta
	To   string // the receiver's URL without user info and query; the URL's path may still be secret
	Sent uint64 // the number of the last audit log entry that is known to have been delivered
	// Problem is the reason why delivery to the receiver is failing, or "" if delivery works. Since is when
	// the failure began.
	Problem string    `json:",omitempty"`
	Since   time.Time `json:",omitzero"`
	// ProblemIsPublic is set if Problem contains no text from the receiver's response, and is therefore safe
	// to show.
	ProblemIsPublic bool `json:",omitempty"`
}

// AuditCheck is the result of checking the hashes of the whole audit log.
type AuditCheck struct {
	Entries     uint64 // the number of intact audit log entries
	First, Last uint64 // the numbers of the first and last intact entries; 0 if no entry is intact
	Hash        string // the hash of the last intact entry
	// Broken is the number of the first audit log entry that was modified or is missing, or 0 if all entries
	// are intact.
	Broken uint64 `json:",omitempty"`
	Why    string `json:",omitempty"`
}

// Kind implements Object.
func (*Audit) Kind() Kind { return KindAudit }

// Kind implements Object.
func (*AuditBlock) Kind() Kind { return KindAuditBlock }

// Kind implements Object.
func (*AuditDelivery) Kind() Kind { return KindAuditDelivery }
