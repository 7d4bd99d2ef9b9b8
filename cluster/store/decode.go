package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
)

// decodeTxn decodes a raft log entry. The standard JSON decoder would read each object three times, so the
// envelope that encodeTxn writes is parsed by hand. The envelope's tokens cannot occur inside a JSON string,
// because quotes are escaped there.
func decodeTxn(data []byte) (txn Txn, err error) {
	if changes, ok := cutFrame(data, &txn); ok && cutChanges(changes, &txn) {
		return txn, nil
	}
	txn = Txn{}
	err = json.Unmarshal(data, &txn)
	return txn, err
}

// cutFrame parses the envelope of an encoded transaction, and returns the changes unparsed.
func cutFrame(data []byte, txn *Txn) (changes []byte, ok bool) {
	at, changes, _ := bytes.Cut(data, []byte(`,"Changes":[`))
	at, timed := bytes.CutPrefix(at, []byte(`{"At":`))
	changes, ended := bytes.CutSuffix(changes, []byte("]}"))
	return changes, timed && ended && txn.At.UnmarshalJSON(at) == nil
}

func cutChanges(text []byte, txn *Txn) bool {
	txn.Changes = make([]Change, 0, bytes.Count(text, []byte(`,"PrevVersion":`)))
	for more := len(text) > 0; more; {
		end := objectEnd(text)
		if end == 0 {
			return false
		}
		head, object, _ := bytes.Cut(text[:end-1], []byte(`,"Object":`))
		c := Change{Object: object}
		if !c.readHead(head) {
			return false
		}
		txn.Changes = append(txn.Changes, c)
		if text, more = bytes.CutPrefix(text[end:], []byte(",")); !more && len(text) > 0 {
			return false
		}
	}
	return true
}

// readHead parses the fields of an encoded change. The text excludes the Object field and the closing brace.
func (c *Change) readHead(text []byte) bool {
	text, begins := bytes.CutPrefix(text, []byte(`{"Kind":"`))
	kind, text, _ := bytes.Cut(text, []byte(`","Op":"`))
	op, text, _ := bytes.Cut(text, []byte(`","ID":"`))
	id, version, _ := bytes.Cut(text, []byte(`","PrevVersion":`))
	n, err := strconv.ParseUint(string(version), 10, 64)
	c.Kind, c.Op, c.ID, c.PrevVersion = api.Kind(kind), Op(op), string(id), n
	// A backslash means that the ID contains JSON escapes, which this fast path does not decode.
	return begins && err == nil && !bytes.ContainsRune(id, '\\')
}

// objectEnd returns the length of the JSON object at the start of text, or 0 if the object is not closed.
func objectEnd(text []byte) int {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = closingQuote(text, i)
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return 0
}

// closingQuote returns the position of the quote that ends the JSON string at start, or len(text) if there is none.
func closingQuote(text []byte, start int) int {
	for end := start; ; {
		n := bytes.IndexByte(text[end+1:], '"')
		if n < 0 {
			return len(text)
		}
		end += 1 + n
		backslashes := 0
		for text[end-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return end
		}
	}
}

// specs caches the decoded specs of services and revisions within one raft log entry, keyed by their JSON
// text. A new service and its revision have the same spec, which makes up most of both objects, so they share
// it in memory.
type specs map[string]*swarm.ServiceSpec

// decode decodes the JSON of a stored object for the given table. It reuses a cached service spec if the
// object contains the same spec.
func (s specs) decode(t *rows, raw []byte) (api.Object, error) {
	head, tail, found := bytes.Cut(raw, []byte(`"Spec":{`))
	if t.kind != api.KindService && t.kind != api.KindRevision || !found || bytes.Count(head, []byte("{")) != 1 {
		return t.decode(raw)
	}
	text := raw[len(raw)-len(tail)-1:]
	text = text[:objectEnd(text)]
	o, err := t.decode(slices.Concat(head, []byte(`"Spec":{}`), tail[max(len(text)-1, 0):]))
	var spec *swarm.ServiceSpec
	switch o := o.(type) {
	case *api.Service:
		spec = &o.Spec
	case *api.Revision:
		spec = &o.Spec
	default:
		return nil, err
	}
	if known, ok := s[string(text)]; ok {
		*spec = *known
		return o, nil
	}
	if err := rangejson.Unmarshal(text, spec); err != nil {
		return nil, fmt.Errorf("decode spec of %s: %w", t.kind, err)
	}
	s[string(text)] = spec
	return o, nil
}
