package wal

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	h := head{size: 258, back: 3}
	b := make([]byte, frameHead)
	h.put(b, headerSize)
	stable, err := appendStable(nil, map[string][]byte{"name": []byte("value")})
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, map[string]any{
		"place":  (&file{id: "file"}).place(258),
		"stamp":  new(stamp),
		"mark":   encodeMark(258),
		"frame":  b,
		"stable": stable,
		"range":  appendRange(nil, indexes{1, 258}),
		"entry": appendEntry(nil, &raft.Log{
			Index: 1, Term: 2, Type: raft.LogConfiguration, Data: []byte("data"), Extensions: []byte("more"), AppendedAt: time.Unix(0, 3),
		}),
	})
}
