package compose

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing/format/index"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// indexOf returns a git index that tracks one file.
func indexOf(t *testing.T, name string) string {
	t.Helper()
	var out bytes.Buffer
	if err := index.NewEncoder(&out).Encode(&index.Index{Version: 2, Entries: []*index.Entry{{Name: name}}}); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// answering returns a cluster whose user gives an answer, and a function that returns the choices that were offered.
func answering(deployed Deployed, answer api.Answer) (_ Deployed, offered func() string) {
	var choices []string
	deployed.Interactive = true
	deployed.Ask = func(q api.Question) (api.Answer, error) {
		for _, c := range q.Choices {
			choices = append(choices, string(c.Answer))
		}
		return answer, nil
	}
	return deployed, func() string { return strings.Join(choices, " ") }
}

func TestLeftOutContentIsAQuestion(t *testing.T) {
	type files = map[string]string
	ignored, file := files{".gitignore": "x", "x/a": ""}, mounting("./x:/x")
	for name, c := range map[string]struct {
		files         files
		file, choices string
	}{
		"ignored":            {ignored, file, "copy files skip"},
		"partly ignored":     {files{".gitignore": "*.log", "x/a": "", "x/1.log": ""}, file, "skip files copy"},
		"untracked":          {files{".git/index": indexOf(t, "x/a"), "x/a": "", "x/b": ""}, file, "yes copy"},
		"worktree":           {files{".git": "gitdir: w\n", "w/index": indexOf(t, "a"), "x/a": ""}, file, "yes copy"},
		"chosen volume":      {ignored, file + "x-shoal-paths: {./x: volume}", ""},
		"global":             {ignored, "services: {a: {image: a, volumes: ['./x:/x'], deploy: {mode: global}}}", "files skip"},
		"chosen files":       {ignored, file + "x-shoal-paths: {./x: files}", ""},
		"chosen source":      {files{".gitignore": "*.log", "x/a": "", "x/1.log": ""}, file + "x-shoal-paths: {./x: source}", ""},
		"only directories":   {files{".gitignore": "x", "x/a/.gitkeep": ""}, file, ""},
		"chosen copy":        {ignored, file + "x-shoal-paths: {./x: copy}", ""},
		"read-only":          {ignored, mounting("./x:/x:ro"), ""},
		"tracked":            {files{".git/index": indexOf(t, "x/a"), "x/a": ""}, file, ""},
		"submodule":          {files{".git/index": indexOf(t, "x/m"), "x/m/a/b": ""}, file, ""},
		"no repository":      {files{"x/a": ""}, file, ""},
		"placeholder":        {files{"x/.gitkeep": ""}, file, ""},
		"mounted separately": {files{".gitignore": "x", "a": "", "x/a": ""}, mounting(".:/app", "./x:/x"), "copy files skip"},
	} {
		in := Input{Dir: folder(t, c.files)}
		user, offered := answering(Deployed{}, "")
		if mustAttach(t, in, c.file, user); offered() != c.choices {
			t.Errorf("%s: the choices are %q, want %q", name, offered(), c.choices)
		}
		if a := mustAttach(t, in, c.file, Deployed{}); (a.warnings == "") != (c.choices == "") {
			t.Errorf("%s: without a user, the warnings are %q", name, a.warnings)
		}
	}
}

func TestAnswersAreRemembered(t *testing.T) {
	file := mounting("./x:/x")
	in := Input{Dir: folder(t, map[string]string{".gitignore": "*.log", "x/a": "", "x/1.log": ""})}
	for answer, note := range map[api.Answer]string{api.AnswerCopy: "volume", api.AnswerFiles: "2 files", api.AnswerSkip: "1 file"} {
		user, _ := answering(Deployed{}, answer)
		first := mustAttach(t, in, file, user)
		data := api.VolumeStatus{
			Type:       api.DataProjectFiles,
			Labels:     map[string]string{api.ProjectPathLabel: "./x"},
			LastMounts: []api.LastMount{{Answer: answer}},
		}
		if answer == api.AnswerCopy {
			data.Type = api.DataVolume
			data.Name = first.Services[0].Spec.TaskTemplate.ContainerSpec.Mounts[0].Source
		}
		for _, deployed := range []Deployed{first.deployed(), {Data: []api.VolumeStatus{data}}} {
			next := mustAttach(t, in, file, deployed)
			diffs := Differences(first.Services[0].Spec, next.Services[0].Spec)
			if len(diffs) > 0 || next.warnings != "" || len(next.Copies) > 0 || !strings.Contains(next.notes, note) {
				t.Errorf("%s: the next deployment changes %v, warns %q and notes %s", answer, diffs, next.warnings, next.notes)
			}
			if a, err := attached(t, Input{Dir: t.TempDir()}, file, deployed); err == nil && a.kinds() != first.kinds() {
				t.Errorf("%s: a checkout without the path mounts %q", answer, a.kinds())
			}
		}
	}
}

func TestIgnoredDirectoryBecomesReadOnly(t *testing.T) {
	in := Input{Dir: folder(t, map[string]string{".gitignore": "x", "x/a": ""})}
	writable, readOnly := mounting("./x:/x"), mounting("./x:/x:ro")
	volume := mustAttach(t, in, writable, Deployed{}).deployed()
	user, offered := answering(volume, "")
	if a := mustAttach(t, in, readOnly, user); a.kinds() != "volume ./x" || offered() != "files yes" {
		t.Errorf("a volume with data becomes %q, with the choices %q", a.kinds(), offered())
	}
	volume.IsEmpty = func(string) bool { return true }
	files := mustAttach(t, in, readOnly, volume)
	if back := mustAttach(t, in, writable, files.deployed()); files.kinds() != "files ./x" || !strings.Contains(back.notes, "1 file") {
		t.Errorf("an empty volume becomes %q, and then %s", files.kinds(), back.notes)
	}
}

func TestCopyOfAChangingDirectoryFails(t *testing.T) {
	dir := folder(t, map[string]string{"x/a": "1"})
	content := mustAttach(t, Input{Dir: dir}, mounting("./x:/x")+"x-shoal-paths: {./x: copy}", Deployed{}).Copies[0].Content
	if err := errors.Join(content.Pack(io.Discard, nil), os.WriteFile(filepath.Join(dir, "x/a"), []byte("12"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if content.Pack(io.Discard, nil) == nil {
		t.Error("the change is not noticed")
	}
}

func TestLocalDataOfAKnownPath(t *testing.T) {
	file := mounting("./data:/data")
	in := Input{Dir: folder(t, map[string]string{"data/rows": ""})}
	volumeExists := func(string) bool { return true }
	files := mustAttach(t, in, file+"x-shoal-paths: {./data: files}", Deployed{})
	if a := mustAttach(t, in, file, files.deployed()); a.kinds() != "files ./data" || !strings.Contains(a.notes, "kept as data") {
		t.Errorf("deployed project files become %q with the notes %s", a.kinds(), a.notes)
	}
	if a := mustAttach(t, in, file, Deployed{HasVolume: volumeExists}); a.kinds() != "volume ./data" {
		t.Errorf("a volume becomes %q", a.kinds())
	}
	if a := mustAttach(t, Input{Dir: in.Dir, Remote: true}, file, Deployed{}); a.kinds() != "files ./data" {
		t.Errorf("the files of a commit become %q", a.kinds())
	}

	onHost := mustAttach(t, in, file+"x-shoal-paths: {./data: host}", Deployed{}).deployed()
	if a := mustAttach(t, in, file, onHost); !strings.Contains(a.warnings, "./data: host") {
		t.Errorf("data on the nodes: %s", a.warnings)
	}
	onHost.HasVolume = volumeExists
	if _, err := attached(t, in, file, onHost); err == nil || !strings.Contains(err.Error(), "st_data-c2bbd0") || strings.Contains(err.Error(), "empty") {
		t.Errorf("data on the nodes and in a volume: %v", err)
	}
}

func TestOnlyTheFirstDeploymentHasInitialData(t *testing.T) {
	in := Input{Dir: folder(t, map[string]string{"x/a": ""})}
	for file, want := range map[string]bool{
		mounting("./x:/x"):    true,
		mounting("./x:/x:ro"): false,
		mounting("./x:/x") + "x-shoal-paths: {./x: copy}":   true,
		mounting("./x:/x") + "x-shoal-paths: {./x: volume}": false,
	} {
		first := mustAttach(t, in, file, Deployed{})
		next := mustAttach(t, in, file, first.deployed())
		if (first.mounted[0].InitialData != "") != want || next.mounted[0].InitialData != "" {
			t.Errorf("%s: the first deployment has %+v, and the next has %+v", file, first.mounted, next.mounted)
		}
	}
}

func TestOnlyNewContentIsAQuestion(t *testing.T) {
	type files = map[string]string
	file := mounting("./x:/x")
	for name, c := range map[string]struct {
		first, later files
		choices      string
	}{
		"build output": {files{"x/a": ""}, files{".gitignore": "dist", "x/a": "", "x/dist/b": ""}, "skip files"},
		"untracked":    {files{"x/a": ""}, files{".git/index": indexOf(t, "x/a"), "x/a": "", "x/b": ""}, "yes"},
		"volume":       {files{}, files{"x/a": ""}, "files yes"},
		"local data":   {files{}, files{".gitignore": "x", "x/a": ""}, ""},
	} {
		later := Input{Dir: folder(t, c.later)}
		first := mustAttach(t, Input{Dir: folder(t, c.first)}, file, Deployed{}).deployed()
		user, offered := answering(first, "")
		if mustAttach(t, later, file, user); offered() != c.choices {
			t.Errorf("%s: the choices are %q, want %q", name, offered(), c.choices)
		}
		delete(first.Services[0].Labels, api.PathAnswersLabel)
		running := []Deployed{first}
		if len(c.first) > 0 {
			running = append(running, Deployed{Down: first.Services})
		}
		for _, deployed := range running {
			user, offered = answering(deployed, "")
			if mustAttach(t, later, file, user); offered() != "" {
				t.Errorf("%s: a stack that has run without the content gets the choices %q", name, offered())
			}
		}
	}
}
