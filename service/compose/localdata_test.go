package compose

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing/format/index"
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

func TestLocalDataNeedsAChoice(t *testing.T) {
	type files = map[string]string
	tracksSeed := indexOf(t, "data/seed.db")
	for name, c := range map[string]struct {
		files   files
		file    string
		refused string // refused is the path that the error names, or "" if the project is accepted.
	}{
		"name":             {files{"db_data/rows": ""}, mounting("./db_data:/x"), "./db_data/rows"},
		"target":           {files{"x/rows": ""}, mounting("./x:/var/lib/app"), "./x/rows"},
		"database":         {files{"x/16/PG_VERSION": ""}, mounting("./x:/x"), "./x/16/PG_VERSION"},
		"database in code": {files{"app.py": "", "db.sqlite3": ""}, mounting(".:/app"), "./db.sqlite3"},
		"database file":    {files{"app.db": ""}, mounting("./app.db:/x"), "./app.db"},
		"untracked":        {files{".git/index": tracksSeed, "data/seed.db": "", "data/z": ""}, mounting("./data:/x"), "./data/z"},
		"partly ignored": {
			files{".git/index": tracksSeed, ".gitignore": "z", "data/seed.db": "", "data/z": ""}, mounting("./data:/x"), "./data/z",
		},
		"tracked":               {files{".git/index": tracksSeed, "data/seed.db": ""}, mounting("./data:/x"), ""},
		"worktree":              {files{".git": "gitdir: main/w\n", "main/w/index": tracksSeed, "data/seed.db": ""}, mounting("./data:/x"), ""},
		"ignored":               {files{".gitignore": "data", "data/rows": ""}, mounting("./data:/x"), ""},
		"read-only":             {files{"data/rows": ""}, mounting("./data:/x:ro"), ""},
		"scripts":               {files{"db/init.sql": ""}, mounting("./db:/docker-entrypoint-initdb.d"), ""},
		"code":                  {files{"src/a.js": "", "src/Thumbs.db": "", "src/node_modules/x/a.db": ""}, mounting("./src:/app"), ""},
		"migrations":            {files{"db/migrations/V1.sql": ""}, mounting("./db/migrations:/flyway/sql"), ""},
		"dashboards":            {files{"dashboards/a.json": ""}, mounting("./dashboards:/var/lib/grafana/dashboards"), ""},
		"data in a longer name": {files{"data-api/LICENSE": ""}, mounting("./data-api:/app"), ""},
		"caches":                {files{".gitignore": ".env\n__pycache__", "x/a.py": "", "x/.env": "", "x/__pycache__/a": ""}, mounting("./x:/data"), ""},
		"JSON named like data":  {files{"mysql-data/a.json": ""}, mounting("./mysql-data:/x"), "./mysql-data/a.json"},
		"name and target":       {files{"data/rows": ""}, mounting("./data:/data"), "./data/rows"},
		"below data":            {files{"data/rows/1": ""}, mounting("./data/rows:/data"), "./data/rows/1"},
		"parent":                {files{"data/minio/object": ""}, mounting("./data/minio:/export"), "./data/minio/object"},
		"chosen volume":         {files{"data/rows": ""}, mounting("./data:/x") + "x-shoal-paths: {./data: volume}", ""},
		"chosen files":          {files{"data/rows": ""}, mounting("./data:/x") + "x-shoal-paths: {./data: files}", ""},
		"mounted separately":    {files{"a": "", "x/a.db": ""}, mounting(".:/app", "./x:/x") + "x-shoal-paths: {./x: volume}", ""},
	} {
		_, err := attached(t, Input{Dir: folder(t, c.files)}, c.file, Deployed{})
		if (err == nil) != (c.refused == "") {
			t.Errorf("%s: got %v", name, err)
			continue
		}
		for _, want := range []string{c.refused, pathsField, ":ro"} {
			if err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s: want %q in: %v", name, want, err)
			}
		}
	}
}

func TestLocalDataOfAKnownPath(t *testing.T) {
	file := mounting("./data:/data")
	in := Input{Dir: folder(t, map[string]string{"data/rows": ""})}
	volumeExists := func(string) bool { return true }
	files := mustAttach(t, in, file+"x-shoal-paths: {./data: files}", Deployed{})
	if a := mustAttach(t, in, file, files.deployed()); a.kinds() != "files ./data" || !strings.Contains(a.notes, pathsField) {
		t.Errorf("deployed project files become %q with the notes %s", a.kinds(), a.notes)
	}
	if a := mustAttach(t, in, file, Deployed{HasVolume: volumeExists}); a.kinds() != "volume ./data" {
		t.Errorf("a volume becomes %q", a.kinds())
	}
	if a := mustAttach(t, Input{Dir: in.Dir, Remote: true}, file, Deployed{}); a.kinds() != "files ./data" {
		t.Errorf("the files of a commit become %q", a.kinds())
	}

	onHost := mustAttach(t, in, file+"x-shoal-paths: {./data: host}", Deployed{}).deployed()
	if _, err := attached(t, in, file, onHost); err == nil || !strings.Contains(err.Error(), "./data: host") {
		t.Errorf("data on the nodes: %v", err)
	}
	onHost.HasVolume = volumeExists
	if _, err := attached(t, in, file, onHost); err == nil || !strings.Contains(err.Error(), "st_data-c2bbd0") || strings.Contains(err.Error(), "empty") {
		t.Errorf("data on the nodes and in a volume: %v", err)
	}
}

func TestUnreadableDataNeedsAChoice(t *testing.T) {
	dir := folder(t, map[string]string{"pg/PG_VERSION": ""})
	path := filepath.Join(dir, "pg")
	if err := os.Chmod(path, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Chmod(path, 0o700) })
	if _, err := attached(t, Input{Dir: dir}, mounting("./pg:/x"), Deployed{}); err == nil || !strings.Contains(err.Error(), "shoal run --like st_web") {
		t.Errorf("got %v", err)
	}
	if a := mustAttach(t, Input{Dir: dir}, mounting("./pg:/x"), Deployed{HasVolume: func(string) bool { return true }}); a.kinds() != "volume ./pg" {
		t.Errorf("a volume becomes %q", a.kinds())
	}
}
