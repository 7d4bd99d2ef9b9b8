package api

import "time"

// AuditEntry is a line of the audit log: something that a caller changed, or was refused.
// Its JSON is hashed as it was first written; Hash must remain the last field.
type AuditEntry struct {
	Number uint64    `json:",omitempty"` // counts from 1, without gaps
	Time   time.Time `json:",omitzero"`
	// Means is how the caller was authenticated; "" if it was the cluster itself. See
	// access.Caller.
	Means      string `json:",omitempty"`
	User       string `json:",omitempty"`
	Credential string `json:",omitempty"` // ID of the token or certificate
	From       string `json:",omitempty"` // the client's address; "" on the machine itself
	Node       string `json:",omitempty"` // the node that took the request
	// OnBehalf is set if the cluster did it by itself, because of what the user had asked for before.
	OnBehalf bool   `json:",omitempty"`
	Action   string // create, update, remove, ...
	Kind     string // of the object, such as service
	ID       string `json:",omitempty"`
	Name     string `json:",omitempty"`
	Stack    string `json:",omitempty"`
	// Changes are the differences, without values that may be secrets.
	Changes []string `json:",omitempty"`
	// Refused is why nothing was changed; "" if it was.
	Refused string `json:",omitempty"`
	// Folded is how many more requests of the caller this entry stands for, because there
	// were too many to list.
	Folded uint64 `json:",omitempty"`
	// Hash is the SHA-256 of the previous entry's Hash followed by this entry's JSON without
	// Hash, in hexadecimal.
	Hash string `json:",omitempty"`
}

// Audit has the entries of one transaction, which writes it, too. The leader soon moves them
// to an AuditBlock. Meta.Version orders them.
type Audit struct {
	Meta
	Entries []AuditEntry
}

// AuditBlock has consecutive entries of the audit log. Its ID is the number of the first one
// at the time when it was written, in hexadecimal.
type AuditBlock struct {
	Meta
	First, Last uint64 // numbers of its entries; it has none if Last is less than First
	Until       time.Time
	Before      string // Hash of the entry before the first
	Hash        string // Hash of the last entry
	Data        []byte `json:",omitempty"` // a line of JSON for each entry, compressed with deflate
}

// AuditDelivery is how far the audit log was sent to its receiver.
type AuditDelivery struct {
	Meta
	To   string // the receiver's URL without user and query; its path may be a secret
	Sent uint64 // number of the last entry that surely arrived
	// Problem is why the receiver gets nothing since Since; "" if it does.
	Problem string    `json:",omitempty"`
	Since   time.Time `json:",omitzero"`
	// ProblemIsPublic is set if Problem has no text of the receiver. Earlier releases store such text, and drop this field.
	ProblemIsPublic bool `json:",omitempty"`
}

// AuditCheck is the result of checking the hashes of the whole audit log.
type AuditCheck struct {
	Entries     uint64 // that are intact
	First, Last uint64 // their numbers; 0 if there are none
	Hash        string // of the last one
	// Broken is the number of the first entry that was changed or is missing; 0 if there is
	// none.
	Broken uint64 `json:",omitempty"`
	Why    string `json:",omitempty"`
}

// Kind implements Object.
func (*Audit) Kind() Kind { return KindAudit }

// Kind implements Object.
func (*AuditBlock) Kind() Kind { return KindAuditBlock }

// Kind implements Object.
func (*AuditDelivery) Kind() Kind { return KindAuditDelivery }
