package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// folder writes files into a new temporary directory and returns the directory's path.
func folder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// converted loads a stack file and converts it to a Stack. It also returns the warnings, joined into one string.
func converted(t *testing.T, in Input) (*Stack, string, error) {
	t.Helper()
	p, err := Load(t.Context(), in)
	if err != nil {
		return nil, "", err
	}
	stack, err := p.Stack("st")
	return stack, strings.Join(p.Warnings, "\n"), err
}

func TestRemoteFilesHaveNoRelativePathsOnNodes(t *testing.T) {
	t.Setenv("HOME", "")
	const web = "services: {web: {image: web, volumes: ['%']}}\n"
	with := func(volume string) string { return strings.Replace(web, "%", volume, 1) }
	for name, file := range map[string]string{
		"short":    with("./data:/data"),
		"parent":   with("../data:/data"),
		"home":     with("~/data:/data"),
		"variable": with("${DIR:-./data}:/data"),
		"long":     "services: {web: {image: web, volumes: [{type: bind, source: data, target: /data}]}}",
		"device":   with("vol:/data") + "volumes: {vol: {driver: local, driver_opts: {type: none, o: bind, device: ./data}}}",
		"options":  with("vol:/data") + "volumes: {vol: {driver_opts: {type: none, o: 'ro,bind', device: data}}}",
		"extended": "services: {app: {extends: {file: sub/base.yml, service: web}}}",
		"included": "include: [sub/base.yml]",
	} {
		dir := folder(t, map[string]string{"s.yml": file, "sub/base.yml": with("./data:/data")})
		_, _, err := converted(t, Input{Files: []string{"s.yml"}, Dir: dir, Remote: true})
		if err == nil || !strings.Contains(err.Error(), "use a config for a file, or use the absolute path") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRemoteFilesAreRead(t *testing.T) {
	dir := folder(t, map[string]string{
		"deploy/s.yml":    "services: {web: {image: web, env_file: web.env, label_file: labels, volumes: ['./data:/data']}}\nconfigs: {c: {file: ../c.txt}}",
		"deploy/prod.yml": "services: {web: {volumes: ['/srv/data:/data']}}",
		"deploy/web.env":  "A=1", "deploy/labels": "l=2", "c.txt": "text",
	})
	stack, _, err := converted(t, Input{Files: []string{"deploy/s.yml", "deploy/prod.yml"}, Dir: dir, Remote: true})
	if err != nil {
		t.Fatal(err)
	}
	box := stack.Services[0].Spec.TaskTemplate.ContainerSpec
	if box.Mounts[0].Source != "/srv/data" || box.Env[0] != "A=1" || box.Labels["l"] != "2" || string(stack.Configs[0].Data) != "text" {
		t.Errorf("%+v with %q", box, stack.Configs[0].Data)
	}
}

func TestTildeBeforeANameIsRefusedInAStackFile(t *testing.T) {
	for source, isRefused := range map[string]bool{"~data": true, "~bob/data": true, "~": false, "~/data": false, "./~data": false} {
		dir := folder(t, map[string]string{"s.yml": "services: {web: {image: web, volumes: ['" + source + ":/data']}}"})
		_, _, err := converted(t, Input{Files: []string{"s.yml"}, Dir: dir})
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "write ~/"+source[1:]) {
			t.Errorf("%s: the error is %v", source, err)
		}
	}
}
