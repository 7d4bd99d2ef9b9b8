package docker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// withFiles returns a state with one task that uses one templated secret and one
// config.
func withFiles(text string) (*api.NodeState, *api.Assignment) {
	s := &api.NodeState{Files: map[string]*api.File{}, Pieces: map[string]*api.Chunk{}, Node: &api.Node{}}
	s.Node.Description.Hostname, s.Node.Spec.Labels = "host1", map[string]string{"rack": "r1"}
	add := func(kind api.Kind, id, driver, data string) {
		f := &api.File{Meta: api.Meta{ID: id}, Of: kind}
		if driver != "" {
			f.Spec.Templating = &swarm.Driver{Name: driver}
		}
		for _, p := range f.Split([]byte(data)) {
			s.Pieces[p.ID] = p
		}
		s.Files[id] = f
	}
	add(api.KindSecret, "key-id", "golang", text)
	add(api.KindConfig, "conf-id", "", "{{as it is}}")
	r := &api.Revision{}
	r.Spec.Name = "web"
	r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Env:     []string{"SLOT={{.Task.Slot}}"},
		Secrets: []*swarm.SecretReference{{SecretID: "key-id", SecretName: "key", File: &swarm.SecretReferenceFileTarget{Name: "k", UID: "7", GID: "8", Mode: 0o400}}},
		Configs: []*swarm.ConfigReference{{ConfigID: "conf-id", ConfigName: "conf", File: &swarm.ConfigReferenceFileTarget{Name: "etc/conf", Mode: 0o444}}},
	}
	return s, &api.Assignment{Task: &api.Task{Meta: api.Meta{ID: "t1"}, Slot: 3}, Revision: r}
}

func compiledFiles(s *api.NodeState, a *api.Assignment) ([]file, error) {
	values := api.PlaceholdersOf(&a.Revision.Spec, a.Task, s.Node)
	spec, err := values.Fill(a.Revision.Spec.TaskTemplate.ContainerSpec)
	if err != nil {
		return nil, err
	}
	return compileFiles(s, a, spec, values)
}

func TestCompileFiles(t *testing.T) {
	files, err := compiledFiles(withFiles(`{{.Service.Name}} {{env "SLOT"}} {{index .Node.Labels "rack"}} {{config "etc/conf"}}`))
	if err != nil {
		t.Fatal(err)
	}
	want := []file{
		{target: "/run/secrets/k", uid: 7, gid: 8, mode: 0o400, data: []byte("web 3 r1 {{as it is}}")},
		{target: "/etc/conf", mode: 0o444, data: []byte("{{as it is}}")},
	}
	if !slices.EqualFunc(files, want, func(a, b file) bool {
		return a.target == b.target && a.uid == b.uid && a.gid == b.gid && a.mode == b.mode && string(a.data) == string(b.data)
	}) {
		t.Errorf("%+v", files)
	}
}

func TestFilesThatCanNotBeMade(t *testing.T) {
	for want, change := range map[string]func(s *api.NodeState, a *api.Assignment){
		"secret not found: key":     func(s *api.NodeState, _ *api.Assignment) { delete(s.Files, "key-id") },
		"config conf is incomplete": func(s *api.NodeState, _ *api.Assignment) { delete(s.Pieces, s.Files["conf-id"].Pieces[0]) },
		"secret key: secret target n": func(s *api.NodeState, _ *api.Assignment) {
			s.Pieces[s.Files["key-id"].Pieces[0]].Data = secret.NewBytes([]byte(`{{secret "n"}} `))
		},
		`secret key: owner "root" is`: func(_ *api.NodeState, a *api.Assignment) {
			a.Revision.Spec.TaskTemplate.ContainerSpec.Secrets[0].File.UID = "root"
		},
	} {
		s, a := withFiles("s3cret plain.. ")
		change(s, a)
		if _, err := compiledFiles(s, a); err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestFileStore(t *testing.T) {
	testenv.Need(t, testenv.Root)
	fs := newFileStore(filepath.Join(t.TempDir(), "files"), onTmpfs)
	defer func() { _ = fs.clear() }()
	one := []file{{target: "/run/secrets/k", uid: 7, gid: 8, mode: 0o400, data: []byte("x")}}
	for range 2 { // the second iteration simulates a retry after an incomplete attempt
		mounts, err := fs.put("t1", one)
		if err != nil || len(mounts) != 1 || !mounts[0].ReadOnly || mounts[0].Target != "/run/secrets/k" {
			t.Fatalf("%+v, %v", mounts, err)
		}
		if st, err := os.Stat(mounts[0].Source); err != nil || st.Mode() != 0o400 {
			t.Fatalf("%+v, %v", st, err)
		}
	}
	// Some tools look for "tmpfs on" in a container's mount list, so a new mount must have the source name
	// "tmpfs". A tmpfs that already existed keeps its own name.
	if table, err := os.ReadFile("/proc/self/mounts"); err != nil || strings.Contains(string(table), " "+fs.dir+" ") && !strings.Contains(string(table), "tmpfs "+fs.dir+" tmpfs ") {
		t.Errorf("%v, the mounts are\n%s", err, table)
	}
	if st, err := os.Stat(fs.dir); err != nil || st.Mode().Perm() != 0o700 {
		t.Fatalf("others may look: %+v, %v", st, err)
	}
	has := func(taskID string) bool { _, err := os.Stat(filepath.Join(fs.dir, taskID)); return err == nil }

	none := func(string) bool { return false }
	fs.created("t1")
	seen := fs.begin()
	if _, err := fs.put("t2", one); err != nil { // the files are written while the containers are being listed
		t.Fatal(err)
	}
	fs.sweep(seen, none)
	if has("t1") || !has("t2") {
		t.Fatal("a sweep is to remove what had no container before it began")
	}
	seen = fs.begin()
	fs.sweep(seen, none)
	seen = fs.begin()
	fs.created("t2") // the container is created after the engine has listed the containers
	fs.sweep(seen, none)
	if !has("t2") {
		t.Fatal("files of a container that is being created are gone")
	}
	seen = fs.begin()
	fs.sweep(seen, func(id string) bool { return id == "t2" })
	if !has("t2") {
		t.Fatal("files of a container are gone")
	}
	fs.drop("t2")
	if has("t2") {
		t.Fatal("files outlive their container")
	}
	if !fs.lost(errors.New("invalid mount config for type \"bind\": bind source path does not exist: "+fs.dir+"/t2/0")) ||
		fs.lost(errors.New("bind source path does not exist: /data")) {
		t.Error("which files are lost")
	}
	if err := fs.clear(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(fs.dir); err == nil {
		t.Error("the directory stays")
	}
}
