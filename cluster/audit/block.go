package audit

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Compression reduces an audit log entry to about a fifth of its size. Most of the remaining size is the
// entry's hash.

// newBlock compresses audit log lines into a block that follows the given position in the log. until is the
// time of the last line.
func newBlock(after chain, lines []Line, hash string, until time.Time) (*api.AuditBlock, error) {
	var data bytes.Buffer
	w, err := flate.NewWriter(&data, flate.DefaultCompression)
	if err != nil {
		return nil, err
	}
	for _, l := range lines {
		if _, err := fmt.Fprintf(w, "%s\n", l.JSON); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return &api.AuditBlock{
		Meta:  api.Meta{ID: blockID(after.number + 1)},
		First: after.number + 1, Last: after.number + uint64(len(lines)), Until: until,
		Before: after.hash, Hash: hash, Data: slices.Clip(data.Bytes()),
	}, nil
}

// blockID returns the ID of the block that starts with the given entry number. The IDs sort in the order of
// the entries.
func blockID(first uint64) string { return fmt.Sprintf("%016x", first) }

// lines decompresses an audit log block and returns its lines.
func lines(b *api.AuditBlock) ([]Line, error) {
	if len(b.Data) == 0 {
		return nil, nil
	}
	text, err := io.ReadAll(flate.NewReader(bytes.NewReader(b.Data)))
	if err != nil {
		return nil, fmt.Errorf("decompress audit log entries %d to %d: %w", b.First, b.Last, err)
	}
	var out []Line
	for line := range bytes.Lines(text) {
		out = append(out, Line{b.First + uint64(len(out)), bytes.TrimSuffix(line, []byte("\n"))})
	}
	return out, nil
}

func count(b *api.AuditBlock) int { return int(b.Last + 1 - b.First) }

// blockOverhead is the approximate size of an audit log block without its data, in bytes.
const blockOverhead = 512

func size(b *api.AuditBlock) int64 { return int64(len(b.Data)) + blockOverhead }

// end returns the position in the audit log after the last block.
func end(blocks []*api.AuditBlock) chain {
	if len(blocks) == 0 {
		return chain{}
	}
	last := blocks[len(blocks)-1]
	return chain{last.Last, last.Hash}
}

func blocksOf(v *store.View) []*api.AuditBlock { return slices.Collect(v.AuditBlocks.All()) }

// Verify checks the hash chain of the whole audit log.
func Verify(v *store.View) api.AuditCheck {
	blocks := blocksOf(v)
	var at chain
	var out api.AuditCheck
	for i, b := range blocks {
		if i == 0 {
			at = chain{b.First - 1, b.Before}
		}
		all, err := lines(b)
		switch {
		case err != nil:
			return broken(out, at, err)
		case b.First != at.number+1:
			return broken(out, at, errMissing)
		case b.Before != at.hash:
			return broken(out, at, errChanged)
		}
		for _, l := range all {
			if err := at.check(l.JSON); err != nil {
				return broken(out, at, err)
			}
			if out.Entries++; out.First == 0 {
				out.First = at.number
			}
			out.Last, out.Hash = at.number, at.hash
		}
		if at.number < b.Last {
			return broken(out, at, errMissing)
		}
		if at != (chain{b.Last, b.Hash}) {
			return broken(out, at, errChanged)
		}
	}
	return out
}

func broken(c api.AuditCheck, at chain, err error) api.AuditCheck {
	c.Broken, c.Why = at.number+1, err.Error()
	return c
}
