package api

import (
	"math"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// TestTasksAreBounded checks that task counts above the limit, which were stored before the limit existed,
// are reduced to the limit.
func TestTasksAreBounded(t *testing.T) {
	most := uint64(math.MaxUint64)
	for _, n := range []*uint64{nil, new(uint64(0)), new(uint64(7)), new(uint64(math.MaxInt64)), &most} {
		want := uint64(1)
		if n != nil {
			want = min(*n, MaxTasks)
		}
		if got := Replicas(swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: n}}); got < 0 || uint64(got) != want {
			t.Errorf("%d replicas, want %d", got, want)
		}
		total, concurrent := JobSize(swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{TotalCompletions: n, MaxConcurrent: n}})
		if total != want || concurrent != want {
			t.Errorf("a job of %d, %d at once, want %d", total, concurrent, want)
		}
	}
}

func TestKnownSignal(t *testing.T) {
	for s, want := range map[string]bool{
		"SIGTERM": true, "term": true, "sigusr1": true, "15": true, "64": true, "SIGRTMIN+3": true, "RTMAX-14": true, "SIGRTMIN": true,
		"": false, "SIGFOO": false, "0": false, "65": false, "-9": false, "SIG": false, "SIGRTMIN+16": false, "SIGRTMIN+": false, "RTMAX-0": false, "SIGSIGTERM": false, "1.5": false,
	} {
		if got := KnownSignal(s); got != want {
			t.Errorf("KnownSignal(%q) is %v", s, got)
		}
	}
}

func TestEither(t *testing.T) {
	for want, words := range map[string][]string{"": nil, "a": {"a"}, "a or b": {"a", "b"}, "a, b or c": {"a", "b", "c"}} {
		if got := OrList(words...); got != want {
			t.Errorf("Either(%q) is %q", words, got)
		}
	}
}

func TestExpand(t *testing.T) {
	p := &Placeholders{}
	p.Service.Name, p.Task.Slot, p.Node.Labels = "web", "3", map[string]string{"rack": "r1", "a.b": "dotted"}
	from := Sources{
		Secret: func(target string) (string, error) {
			if target == "key" {
				return "s3cret", nil
			}
			return "", Missing(KindSecret, target)
		},
		Config: func(target string) (string, error) { return "", Missing(KindConfig, target) },
		Env:    func(name string) string { return map[string]string{"MODE": "fast"}[name] },
	}
	for text, want := range map[string]string{
		"plain":                               "plain",
		"{{.Service.Name}}.{{.Task.Slot}}":    "web.3",
		`{{secret "key"}}|{{env "MODE"}}`:     "s3cret|fast",
		`[{{env "NONE"}}]`:                    "[]",
		`{{index .Node.Labels "a.b"}}`:        "dotted",
		"{{.Node.Labels.rack}}":               "r1",
		`{{if eq .Task.Slot "3"}}yes{{end}}`:  "yes",
		`{{join "-" .Service.Name "x"}}`:      "web-x",
		"a\n{{secret \"none\"}}":              "error: secret target none not found",
		`{{config "none"}}`:                   "error: config target none not found",
		"s3cret\n{{.Node.Labels.s3cret}}":     "error: placeholder in line 2: the template cannot be expanded",
		`{{join "s3cret" .Nope}}`:             "error: placeholder in line 1: the template cannot be expanded",
		"{{s3cret":                            "error: placeholder in line 1: the template is malformed",
		`{{"s3cret}}`:                         "error: placeholder in line 1: the template is malformed",
		"one\ntwo {{s3cret .Service.Name}}\n": "error: placeholder in line 2: the template is malformed",
	} {
		got, err := p.Expand([]byte(text), from)
		if err != nil {
			got = []byte("error: " + err.Error())
		}
		if string(got) != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
		if err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: the error repeats the text: %v", text, err)
		}
	}
}

func TestSplitAndJoin(t *testing.T) {
	for _, size := range []int{1, ChunkSize - 1, ChunkSize, ChunkSize + 1, 3*ChunkSize + 7} {
		data := []byte(strings.Repeat("x", size-1) + "y")
		f := &File{Meta: Meta{ID: "f"}}
		held := map[string]*Chunk{}
		for _, p := range f.Split(data) {
			held[p.ID] = p
		}
		get := func(id string) (*Chunk, bool) { p, ok := held[id]; return p, ok }
		if back, ok := f.Join(get); !ok || string(back) != string(data) {
			t.Errorf("%d bytes came back as %d", size, len(back))
		}
		delete(held, f.Pieces[0])
		if _, ok := f.Join(get); ok {
			t.Errorf("%d bytes: nobody noticed a missing piece", size)
		}
	}
}
