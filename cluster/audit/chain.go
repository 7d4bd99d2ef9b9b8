// Package audit implements the audit log, which records who changed what. Callers store their entries in the
// same transaction as the change itself. The leader links the entries in a hash chain, compresses them into
// blocks, removes the oldest blocks, and forwards the entries to an external receiver.
package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// chain is a position in the audit log's hash chain, directly after the entry with this number and hash. The
// zero value is the position before the first entry.
type chain struct {
	number uint64
	hash   string
}

// Line is an audit log entry in the JSON form in which it is stored, forwarded and hashed.
type Line struct {
	Number uint64
	JSON   []byte
}

// mark is the JSON text that precedes an audit log entry's hash, which is the entry's last field.
const mark = `,"Hash":"`

// add numbers and hashes an audit log entry, advances the chain, and returns the entry's line.
func (c *chain) add(e api.AuditEntry) (Line, error) {
	e.Number, e.Hash = c.number+1, ""
	raw, err := json.Marshal(&e)
	if err != nil {
		return Line{}, err
	}
	c.number, c.hash = e.Number, link(c.hash, raw)
	raw = append(raw[:len(raw)-1], mark...)
	return Line{c.number, append(append(raw, c.hash...), `"}`...)}, nil
}

var (
	errChanged = errors.New("the entry's content does not match its hash or the hash of the previous entry")
	errMissing = errors.New("the entry is missing")
)

// check returns an error unless the line is the valid next entry of the hash chain. On success it advances the chain.
func (c *chain) check(line []byte) error {
	at := bytes.LastIndex(line, []byte(mark))
	if at < 0 {
		return errChanged
	}
	raw := append(bytes.Clone(line[:at]), '}')
	hash := link(c.hash, raw)
	if string(line[at:]) != mark+hash+`"}` {
		return errChanged
	}
	var e api.AuditEntry
	if err := json.Unmarshal(raw, &e); err != nil {
		return fmt.Errorf("the entry is unreadable: %w", err)
	}
	if e.Number != c.number+1 {
		return errMissing
	}
	c.number, c.hash = e.Number, hash
	return nil
}

func link(before string, entry []byte) string {
	h := sha256.New()
	_, _ = h.Write([]byte(before))
	_, _ = h.Write(entry)
	return hex.EncodeToString(h.Sum(nil))
}
