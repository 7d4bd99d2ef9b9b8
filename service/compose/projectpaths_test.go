package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func mounting(volumes ...string) string {
	return "services: {web: {image: web, volumes: ['" + strings.Join(volumes, "', '") + "']}}\n"
}

// attachment is a stack with its project files.
type attachment struct {
	*Stack
	notes, warnings string
	mounted         []MountedPath
}

func attached(t *testing.T, in Input, file string, deployed Deployed) (attachment, error) {
	t.Helper()
	in.Semantics, in.Files, in.Stdin = ComposeSemantics, append([]string{"-"}, in.Files...), strings.NewReader(file)
	stack, early, err := converted(t, in)
	if err != nil {
		return attachment{}, err
	}
	mounted, warnings, err := stack.AttachFiles(deployed)
	return attachment{Stack: stack, mounted: mounted, notes: fmt.Sprint(mounted), warnings: early + strings.Join(warnings, "\n")}, err
}

func mustAttach(t *testing.T, in Input, file string, deployed Deployed) attachment {
	t.Helper()
	a, err := attached(t, in, file, deployed)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// kinds describes the mounts of the first service, such as "files ./conf".
func (a attachment) kinds() string {
	var list []string
	spec := a.Services[0].Spec
	for _, m := range api.ProjectMounts(spec.Labels) {
		list = append(list, "files "+m.Source)
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		list = append(list, strings.TrimSpace(string(m.Type)+" "+dataPath(m)))
	}
	return strings.Join(list, ", ")
}

func (a attachment) deployed() Deployed {
	return Deployed{Services: []swarm.ServiceSpec{a.Services[0].Spec}}
}

func TestRelativePathsBecomeFilesOrVolumes(t *testing.T) {
	top := folder(t, map[string]string{
		"app/.gitignore": "pgdata\ndist\n.env\n", "app/.env": "", "app/conf/a": "a", "app/kept/.gitkeep": "", "app/pgdata/x": "", "app/dist/x": "",
		"app/sub/base.yml": mounting("./html:/x"), "app/sub/html/x": "", "files/a.conf": "", "home/keys/x": "",
	})
	dir := filepath.Join(top, "app")
	t.Setenv("HOME", filepath.Join(top, "home"))
	bound := func(device string) string {
		return mounting("vol:/x") + "volumes: {vol: {driver: local, driver_opts: {type: none, o: bind, device: '" + device + "'}}}"
	}
	for _, c := range []struct{ file, kinds, note, warning string }{
		{file: mounting("./conf/:/x"), kinds: "files ./conf", note: "1 file"},
		{file: mounting("./conf/a:/x:ro,z"), kinds: "files ./conf/a"},
		{file: mounting("./.env:/x"), kinds: "files ./.env"},
		{file: mounting("./data:/x"), kinds: "volume ./data", note: "st_data-"},
		{file: mounting("./kept:/x"), kinds: "volume ./kept"},
		{file: mounting("./pgdata:/x"), kinds: "volume ./pgdata", note: "not uploaded", warning: "would start empty"},
		{file: mounting("./dist:/x:ro"), kinds: "files ./dist", note: "1 file"},
		{file: mounting("./nginx.conf:/x"), kinds: "volume ./nginx.conf", warning: "looks like a file"},
		{file: mounting("./conf.d:/x"), kinds: "volume ./conf.d"},
		{file: mounting("../files/a.conf:/x", "../files/db:/y"), kinds: "files ../files/a.conf, volume ../files/db"},
		{file: mounting("~/keys:/x", "~/db:/y"), kinds: "files ~/keys, volume ~/db", warning: "home directory"},
		{file: mounting("${PWD}/conf:/x", "$PWD/data:$PWD/y"), kinds: "files ./conf, volume ./data"},
		{file: mounting("/srv/x:/x"), kinds: "bind"},
		{file: mounting(dir + "/conf:/x"), kinds: "bind", warning: "write ./conf"},
		{file: mounting(".:/app", "./pgdata:/app/pgdata"), kinds: "files ., volume ./pgdata", note: "git: .env, dist", warning: "(.env, dist)"},
		{file: bound("./data"), kinds: "volume ./data", note: "st_vol"},
		{file: bound("${PWD}/conf"), kinds: "files ./conf"},
		{file: "include: [sub/base.yml]", kinds: "files ./sub/html"},
		{file: "services: {web: {extends: {file: sub/base.yml, service: web}}}", kinds: "files ./sub/html"},
		{file: mounting("./conf:/x") + "x-shoal-paths: {conf: volume}", kinds: "volume ./conf", note: "not uploaded"},
		{file: mounting("./pgdata:/x") + "x-shoal-paths: {./pgdata: files}", kinds: "files ./pgdata", note: "1 file"},
		{file: mounting("./conf:/x") + "x-shoal-paths: {./conf: host}", kinds: "bind", note: dir + "/conf"},
	} {
		a, err := attached(t, Input{Dir: dir}, c.file, Deployed{})
		switch {
		case err != nil:
			t.Errorf("%s: %v", c.file, err)
		case a.kinds() != c.kinds || !strings.Contains(a.notes, c.note):
			t.Errorf("%s: mounts %q with the notes %s", c.file, a.kinds(), a.notes)
		case !strings.Contains(a.warnings, c.warning) || c.warning == "" && a.warnings != "":
			t.Errorf("%s: warns %q", c.file, a.warnings)
		}
	}
}

func TestServicesShareAPath(t *testing.T) {
	const file = `services:
  a: {image: a, volumes: ["./data:/a", "./conf:/conf:ro"]}
  b: {image: b, volumes: ["./x/../data/:/b:ro", "./conf:/conf"], deploy: {replicas: 2}}
  c: {image: c, volumes: ["data:/c"]}
volumes: {data: }`
	a := mustAttach(t, Input{Dir: folder(t, map[string]string{"conf/a": ""})}, file, Deployed{})
	for _, s := range a.Services[:2] {
		box := s.Spec.TaskTemplate.ContainerSpec
		// The name must never change: deployed projects would lose their data.
		if m := box.Mounts[0]; m.Source != "st_data-c2bbd0" || m.VolumeOptions.Labels[api.HomeLabel] != "true" {
			t.Errorf("service %s mounts %s with the labels %v", s.Key, m.Source, m.VolumeOptions.Labels)
		}
		if len(a.Secrets) != 1 || len(box.Secrets) != 1 || box.Secrets[0].SecretName != a.Secrets[0].Name {
			t.Errorf("service %s has %d of %d secrets", s.Key, len(box.Secrets), len(a.Secrets))
		}
		if m := api.ProjectMounts(s.Spec.Labels)[0]; m.Unwritten || m.ReadOnly != (s.Key == "a") {
			t.Errorf("service %s mounts %+v", s.Key, m)
		}
	}
	if box := a.Services[2].Spec.TaskTemplate.ContainerSpec; len(box.Secrets) > 0 || box.Mounts[0].Source != "st_data" {
		t.Errorf("service c has %+v", box)
	}
}

func TestProjectFilesAllowVolumesFrom(t *testing.T) {
	const file = "services: {a: {image: a, volumes_from: ['b:ro']}, b: {image: b, volumes: ['./conf:/conf']}}"
	for _, s := range mustAttach(t, Input{Dir: folder(t, map[string]string{"conf/a": ""})}, file, Deployed{}).Services {
		want := []api.ProjectMount{{Source: "./conf", Target: "/conf", ReadOnly: s.Key == "a"}}
		box := s.Spec.TaskTemplate.ContainerSpec
		if !slices.Equal(api.ProjectMounts(s.Spec.Labels), want) || len(box.Secrets) != 1 {
			t.Errorf("service %s has the labels %v and %d secrets", s.Key, s.Spec.Labels, len(box.Secrets))
		}
	}
}

func TestTasksThatMayKeepDataInProjectFilesDoNotOverlap(t *testing.T) {
	in := Input{Dir: folder(t, map[string]string{"pgdata/PG_VERSION": "17", "app.conf": ""})}
	for volume, want := range map[string]string{
		"./pgdata:/x":    swarm.UpdateOrderStopFirst,
		"./pgdata:/x:ro": swarm.UpdateOrderStartFirst,
		"./app.conf:/x":  swarm.UpdateOrderStartFirst,
	} {
		path, _, _ := strings.Cut(volume, ":")
		spec := mustAttach(t, in, mounting(volume)+"x-shoal-paths: {"+path+": files}", Deployed{}).Services[0].Spec
		if spec.UpdateConfig.Order != want || spec.RollbackConfig.Order != want {
			t.Errorf("%s: the orders are %s and %s, want %s", volume, spec.UpdateConfig.Order, spec.RollbackConfig.Order, want)
		}
	}
}

func TestPathsKeepTheirKind(t *testing.T) {
	file := mounting("./x:/x")
	empty := Input{Dir: folder(t, map[string]string{"x/.gitkeep": ""})}
	full := Input{Dir: folder(t, map[string]string{"x/a": ""})}
	volume, files := mustAttach(t, empty, file, Deployed{}), mustAttach(t, full, file, Deployed{})

	data := api.VolumeStatus{
		Type:       api.DataVolume,
		Name:       volume.Services[0].Spec.TaskTemplate.ContainerSpec.Mounts[0].Source,
		LastMounts: []api.LastMount{{Answer: answerComplete}},
	}
	removed := Deployed{HasVolume: func(name string) bool { return name == data.Name }, Data: []api.VolumeStatus{data}}
	for name, deployed := range map[string]Deployed{"running": volume.deployed(), "removed": removed} {
		user, offered := answering(deployed, api.AnswerYes)
		diffs := Differences(volume.Services[0].Spec, mustAttach(t, full, file, user).Services[0].Spec)
		if len(diffs) != 1 || diffs[0].Field != "Labels."+api.PathAnswersLabel || offered() != "files yes" {
			t.Errorf("%s: a new file changes %v, with the choices %q", name, diffs, offered())
		}
	}
	if diffs := Differences(files.Services[0].Spec, mustAttach(t, empty, file, files.deployed()).Services[0].Spec); len(diffs) > 0 {
		t.Errorf("an emptied directory changes %v", diffs)
	}
	if _, err := attached(t, Input{Dir: t.TempDir()}, file, files.deployed()); err == nil {
		t.Error("a directory that has disappeared is accepted")
	}
	if a := mustAttach(t, full, file+"x-shoal-paths: {./x: files}", volume.deployed()); a.kinds() != "files ./x" || a.warnings == "" {
		t.Errorf("the override gives %q, and warns %q", a.kinds(), a.warnings)
	}

	ignored := Input{Dir: folder(t, map[string]string{".gitignore": "x", "x/db": ""})}
	onHost := mustAttach(t, ignored, file+"x-shoal-paths: {./x: host}", Deployed{})
	if _, err := attached(t, ignored, file, onHost.deployed()); err == nil {
		t.Error("an empty volume replaces a directory of the nodes")
	}
}

func TestPathsOnTheNodesAreNotReplacedSilently(t *testing.T) {
	file := mounting("./x:/x")
	onHost := func(in Input) Deployed {
		return mustAttach(t, in, file+"x-shoal-paths: {./x: host}", Deployed{}).deployed()
	}
	// The nodes have the data, and the client does not.
	for name, files := range map[string]map[string]string{"missing": {"other": ""}, "empty": {"x/.gitkeep": ""}} {
		in := Input{Dir: folder(t, files)}
		if _, err := attached(t, in, file, onHost(in)); err == nil {
			t.Errorf("%s: an empty volume replaces a directory of the nodes", name)
		}
		if a := mustAttach(t, in, file+"x-shoal-paths: {./x: volume}", onHost(in)); a.kinds() != "volume ./x" {
			t.Errorf("%s: the override gives %q", name, a.kinds())
		}
	}
	in := Input{Dir: folder(t, map[string]string{"x/a": ""})}
	if a := mustAttach(t, in, file, onHost(in)); a.kinds() != "files ./x" || !strings.Contains(a.warnings, PathsField) {
		t.Errorf("a directory with files gives %q, and warns %q", a.kinds(), a.warnings)
	}
}

func TestRelativePathsWithoutAFolder(t *testing.T) {
	dir := folder(t, map[string]string{"private/key": "x"})
	artifact := func(file string) (attachment, error) {
		in := fromArtifact(artifactOf(file), dir)
		in.Remote = true
		return attached(t, in, "services: {}", Deployed{})
	}
	console := func(file string) (attachment, error) {
		return attached(t, Input{Dir: dir, Alone: true}, file, Deployed{})
	}
	for name, load := range map[string]func(string) (attachment, error){"artifact": artifact, "console": console} {
		if a, err := load(mounting("./private:/x")); err != nil || a.kinds() != "volume ./private" || len(a.Secrets) > 0 || a.warnings == "" {
			t.Errorf("%s: got %+v, %v", name, a, err)
		}
		for _, file := range []string{mounting("./a.conf:/x"), mounting(".:/x"), mounting("./private:/x") + "x-shoal-paths: {./private: files}"} {
			if _, err := load(file); err == nil {
				t.Errorf("%s accepts %s", name, file)
			}
		}
	}
	if a := mustAttach(t, Input{Dir: dir, Remote: true}, mounting("${PWD}/private:/x", "~/x:/y"), Deployed{}); a.kinds() != "files ./private, volume ~/x" {
		t.Errorf("a commit mounts %q", a.kinds())
	}
}

func TestRefusedRelativePaths(t *testing.T) {
	dir := folder(t, map[string]string{"large/x": "", "file": ""})
	if err := os.Truncate(filepath.Join(dir, "large/x"), api.MaxProjectBytes+1); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		mounting("./large:/x"):                                    "more than 1 GiB",
		mounting("./a:/x") + "x-shoal-paths: [./a]":               "must be a mapping",
		mounting("./a:/x") + "x-shoal-paths: {./a: data}":         `"data"`,
		mounting("./a:/x") + "x-shoal-paths: {./b: volume}":       "./b",
		mounting("./a:/x") + "x-shoal-paths: {./a: files}":        "does not exist",
		mounting("./file:/x") + "x-shoal-paths: {./file: volume}": "is a file",
	} {
		if _, err := attached(t, Input{Dir: dir}, file, Deployed{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", file, err, want)
		}
	}
}

func TestSwarmWarnsAboutRelativePaths(t *testing.T) {
	dir := t.TempDir()
	relative := []string{"./a", "../a", "~/a", "${PWD}/a"}
	for _, source := range append([]string{"/srv/a", dir + "/a"}, relative...) {
		in := Input{Dir: dir, Env: map[string]string{"PWD": dir}, Files: []string{"-"}, Stdin: strings.NewReader(mounting(source + ":/x"))}
		stack, warnings, err := converted(t, in)
		if err != nil || stack.MountsProjectPaths() || strings.Contains(warnings, "shoal up") != slices.Contains(relative, source) {
			t.Errorf("%s: warns %q: %v", source, warnings, err)
		}
	}
}

func TestLabelsForTheVolumeOfAPath(t *testing.T) {
	in, file := Input{Dir: t.TempDir()}, mounting("./data:/x", "./other:/y")
	before := mustAttach(t, in, file, Deployed{})
	for _, key := range []string{"data-c2bbd0", "st_data-c2bbd0"} {
		after := mustAttach(t, in, file+"volumes: {"+key+`: {labels: {shoal.ha: "true"}}}`, before.deployed())
		for i, m := range after.Services[0].Spec.TaskTemplate.ContainerSpec.Mounts {
			was := before.Services[0].Spec.TaskTemplate.ContainerSpec.Mounts[i]
			if m.Source != was.Source || api.IsHA(m.VolumeOptions.Labels) != (m.Target == "/x") {
				t.Errorf("%s: %s was in volume %s, and is now in %s with %v", key, m.Target, was.Source, m.Source, m.VolumeOptions.Labels)
			}
		}
		if after.warnings != "" {
			t.Errorf("%s: unexpected warnings: %s", key, after.warnings)
		}
	}
}
