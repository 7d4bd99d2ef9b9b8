package stack

import (
	"os"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

func TestEndpointsPage(t *testing.T) {
	service := func(name string, labels map[string]string, ports ...swarm.PortConfig) swarm.Service {
		return swarm.Service{Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name, Labels: labels}}, Endpoint: swarm.Endpoint{Ports: ports}}
	}
	services := []swarm.Service{
		service("shop_web", nil, swarm.PortConfig{Protocol: "tcp", PublishedPort: 8080, TargetPort: 80}),
		service("shop_db", map[string]string{api.HostIPLabel: "127.0.0.1"}, swarm.PortConfig{Protocol: "tcp", PublishedPort: 5432, TargetPort: 5432}),
	}
	routes := []api.HTTPRoute{
		{Service: "shop_web", HTTPS: true, Rule: "Host(`a.test`) || Host(`b.test`) && PathPrefix(`/api`)"},
		{Service: "blog_web", HTTP: true, Rule: "Host(`blog.test`)"},
	}
	closed := api.Note{Code: api.ReasonNotListening, Port: 80, Text: "closed 80"}
	checked := map[string]api.Explanation{"shop_web": {Running: 1, CodedNotes: []api.Note{closed}}, "shop_db": {}}
	text := endpointsPage("shop", "up", services, nil, checked, "192.0.2.1").String()
	if strings.Contains(text, "can be reached") || !strings.Contains(text, "web: closed 80") || !strings.Contains(text, "db: no task is running") {
		t.Errorf("closed ports must be listed as such:\n%s", text)
	}
	text = endpointsPage("shop", "up", services, routes, nil, "192.0.2.1").String()
	for _, want := range []string{"db: 127.0.0.1:5432", "web: https://a.test\n", "web: https://b.test/api\n", "web: 192.0.2.1:8080 -> 80/tcp"} {
		if !strings.Contains(text, want) || strings.Contains(text, "blog") {
			t.Errorf("want %q and no other stack in:\n%s", want, text)
		}
	}
}

func TestWhichVolumesAreDeleted(t *testing.T) {
	v := projectVolumes{
		own:      map[string]bool{"data": true, "adopted": true, "shared": true, "cache": true, "anon-{{.Task.Slot}}": true},
		external: map[string]bool{"adopted": true},
		services: map[string]bool{"shop_db": true, "shop_db-old": true},
		hasFiles: true,
		defined:  []string{"shop_db"},
	}
	ofImage := map[string]string{"com.shoal.image-volume": "true"}
	for _, status := range []api.VolumeStatus{
		{Name: "data", Node: "h1", Services: []string{"shop_db"}},
		{Name: "anon-12", Node: "h1"},
		{Name: "shop_db-data-1a2b3c-1", Node: "h1", Labels: ofImage},
	} {
		if why := v.whyKept(status); why != "" {
			t.Errorf("the project's own volume %s is kept: %s", status.Name, why)
		}
	}
	for _, status := range []api.VolumeStatus{
		{Name: "adopted", Node: "h1"},
		{Name: "old", Node: "h1"},
		{Name: "anon-old", Node: "h1"},
		{Name: "shared", Node: "h1", Services: []string{"shop_db", "blog_db"}},
		{Name: "cache", PerNode: true},
		{Name: "shop_queue-data-1a2b3c-1", Node: "h1", Labels: ofImage},
		{Name: "shop_db-old-data-1a2b3c-1", Node: "h1", Labels: ofImage, Services: []string{"shop_db-old"}},
		{Name: "data", Node: "h1", Labels: map[string]string{api.ProjectPathLabel: "./data"}},
	} {
		if v.whyKept(status) == "" {
			t.Errorf("volume %s is deleted", status.Name)
		}
	}
}

// TestVolumesOfOtherFilesAreKept is "shoal down -f test.yaml --volumes" while the services of compose.yaml run.
func TestVolumesOfOtherFilesAreKept(t *testing.T) {
	v := projectVolumes{stack: "shop", own: map[string]bool{"shop_db": true, "shop_test": true}, external: map[string]bool{}}
	const file = `
services: {test: {image: app, volumes: ["test:/test", "named:/named"]}}
volumes: {test: {}, named: {name: "{{.Service.Name}}-cache"}}`
	input := compose.Input{Semantics: compose.ComposeSemantics, Dir: t.TempDir(), Files: []string{"-"}, Stdin: strings.NewReader(file)}
	if err := v.addFiles(t.Context(), input); err != nil {
		t.Fatal(err)
	}
	for name, deleted := range map[string]bool{"shop_test": true, "shop_test-cache": true, "shop_db": false} {
		if why := v.whyKept(api.VolumeStatus{Name: name, Node: "h1"}); (why == "") != deleted {
			t.Errorf("volume %s: want deleted=%v, and the reason to keep it is %q", name, deleted, why)
		}
	}
}

func TestCommitWithComposeSemantics(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("COMPOSE_FILE", "of-the-daemon.yml")
	for name, text := range map[string]string{
		"compose.yaml": "services: {web: {image: app}}", "compose.override.yaml": "services: {web: {image: 'app:$TAG'}}", ".env": "TAG=2",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for want, asCompose := range map[string]bool{"app": false, "app:2": true} {
		job := api.GitJob{GitSpec: api.GitSpec{Stack: "shop", URL: "https://example.com/shop", Path: ".", Compose: asCompose}}
		files, err := commitFiles(&command.CLI{Err: t.Output()}, job)
		if err != nil {
			t.Fatal(err)
		}
		stack, err := files.load(t.Context(), job.Stack)
		if err != nil {
			t.Fatal(err)
		}
		if got := stack.Services[0].Spec.TaskTemplate.ContainerSpec.Image; got != want || stack.Origin != (api.Origin{}) {
			t.Errorf("got the image %s from %+v, want %s and no origin", got, stack.Origin, want)
		}
	}
}
