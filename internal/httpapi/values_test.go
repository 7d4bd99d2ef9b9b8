package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/console"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// planted begins every value that a reader must not see. Its length is a multiple of three, so that it is also the
// beginning of a config in base64.
const planted = "plantedvalue"

const plantedProject = `
services:
  web:
    image: web
    ` + idle + `
    env_file: .env
    environment: {STORED: "${STORED}", SHELL_VALUE: "${SHELL_VALUE}", SHORT: "1"}
    entrypoint: ["${STORED}"]
    command: serve --password ${FROM_FILE}
    healthcheck: {test: "check ${STORED}"}
    labels: {key: "${STORED}"}
    logging: {driver: splunk, options: {splunk-token: "${STORED}"}}
    post_start: [{command: "hook ${STORED}", environment: {HOOK: "${FROM_FILE}"}}]
    configs: [settings]
    mem_swappiness: 10
  db:
    image: db
    deploy: {replicas: 0, update_config: {monitor: 1ms}, labels: {key: "${STORED}"}}
    environment: {PASSWORD: "${STORED}"}
    volumes: ["share:/data"]
volumes:
  share: {driver_opts: {type: cifs, device: //server/share, o: "password=${FROM_FILE}"}}
configs:
  settings: {content: "${STORED}"}
`

// plantedContainer has the planted value wherever an engine describes a container, an image or a volume.
const plantedContainer = `{"Id":"c1","Path":"@","Args":["@"],"Command":"@","CreatedBy":"RUN |1 A=@","Labels":{"key":"@"},"Options":{"o":"@"},
"Config":{"Env":["A=@"],"Cmd":["@"],"Entrypoint":["@"],"Healthcheck":{"Test":["CMD","@"]},"Labels":{"key":"@"}},
"HostConfig":{"LogConfig":{"Config":{"token":"@"}},"Mounts":[{"VolumeOptions":{"DriverConfig":{"Options":{"o":"@"}}}}]},
"State":{"Pid":5,"Health":{"Log":[{"Output":"@"}]}}}`

func servePlantedEngine(w http.ResponseWriter, r *http.Request) {
	body := plantedContainer
	switch path := apiVersionPrefix.ReplaceAllString(r.URL.Path, ""); {
	case path == "/containers/json", path == "/images/json", strings.HasSuffix(path, "/history"):
		body = "[" + body + "]"
	case path == "/system/df":
		body = `{"Containers":[` + body + `],"BuildCache":[{"Description":"@"}]}`
	case strings.HasSuffix(path, "/top"):
		body = `{"Titles":["PID","PPID","CMD"],"Processes":[["5","4","server @"]]}`
	case path == "/events":
		body = `{"Type":"container","Action":"start","Actor":{"Attributes":{"name":"c1","key":"@"}},"timeNano":1500000000}` + "\n"
	case path == "/networks":
		body = "[]"
	case path == "/info", strings.HasPrefix(path, "/networks/"), strings.HasPrefix(path, "/distribution/"):
		body = "{}"
	}
	_, _ = io.WriteString(w, strings.ReplaceAll(body, "@", planted)) // The client checks the response.
}

// newPlantedWorld deploys a project with values from all sources, and replaces one of the values afterwards.
func newPlantedWorld(t *testing.T) (projectUser, *world) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": plantedProject, "shop/.env": "FROM_FILE=" + planted + "-file\n"})
	t.Setenv("SHELL_VALUE", planted+"-shell")
	u.run("shop", "env set STORED="+planted+"-old", 0)
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set STORED="+planted+"-new", 0)
	u.run("shop", "service scale -d shop_web=1", 0)
	eventually(t, func() bool { return u.store.View().Tasks.Len() > 0 })
	handler, err := New(Config{
		Endpoints: features.Endpoints(), Node: u.harness.node, Logs: u.harness.logs, Doctor: fakeDoctor{}, Events: u.harness.hub,
		DockerHost: newFakeEngine(t, "1.50", "1.24", servePlantedEngine).host, Build: testBuild, Log: zap.NewNop(),
		Monitor: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		Console: func(api http.Handler) (http.Handler, error) {
			return console.New(console.Config{API: api, Build: testBuild, Log: zap.NewNop()})
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return u, &world{t: t, node: u.harness.node, handler: handler}
}

// readPaths returns a path for each GET endpoint and each object that it may be about, in two versions of the API.
func readPaths(v *store.View) (paths []string) {
	names := []string{"shop", "shop_web", "shop_db", "shop_settings", "shop_settings@1", "shop_share", "n1"}
	for task := range v.Tasks.All() {
		names = append(names, task.ID)
	}
	for deployment := range v.Deployments.All() {
		names = append(names, deployment.Status.ID)
	}
	patterns := []string{"/containers/c1/top", "/containers/a/b/json", "/images/json", "/images/a/json", "/images/a/history", "/volumes/a"}
	for _, r := range (&server{}).table(features.Endpoints()) {
		isThisTest := r.Pattern == endpoint.DownloadBinary.Path // The test's own executable has the planted value.
		if r.Method == http.MethodGet && !isThisTest {
			patterns = append(patterns, r.Pattern)
		}
	}
	variable := regexp.MustCompile(`\{.*\}`)
	for _, pattern := range patterns {
		for _, name := range names {
			path := variable.ReplaceAllString(pattern, name)
			paths = append(paths, path+"?"+api.ReasonsParameter+"=1&versions=1", "/v1.52"+path, "/v1.41"+path)
		}
	}
	isEndless := func(path string) bool { return strings.Contains(path, "/events") }
	paths = slices.DeleteFunc(paths, isEndless)
	paths = append(paths, "/events?since=1&until=2", "/containers/json?filters="+url.QueryEscape(`{"is-task":["false"]}`))
	slices.Sort(paths)
	return slices.Compact(paths)
}

// pathsWithValues reads the given paths and all pages of the console, and returns the paths that show a planted value.
func (w *world) pathsWithValues(token string, paths []string) (found []string) {
	link := regexp.MustCompile(`href="(/shoal/ui/[^"#?]*)`)
	encoded := base64.StdEncoding.EncodeToString([]byte(planted))
	paths = append(slices.Clone(paths), "/shoal/ui/", "/shoal/ui/deploy/shop", "/shoal/ui/services/shop_web/file")
	for i := 0; i < len(paths); i++ {
		_, body := w.call(token, http.MethodGet, paths[i], "")
		if strings.Contains(body, planted) || strings.Contains(body, encoded) {
			found = append(found, paths[i])
		}
		for _, match := range link.FindAllStringSubmatch(body, -1) {
			if page := html.UnescapeString(match[1]); !slices.Contains(paths, page) {
				paths = append(paths, page)
			}
		}
	}
	return found
}

// TestReadersSeeNoValues calls every GET endpoint, so it also covers those that are added later.
func TestReadersSeeNoValues(t *testing.T) {
	u, w := newPlantedWorld(t)
	paths := readPaths(u.store.View())
	mixed := api.Role{Name: "blog-and-view", Rules: append(access.BuiltIn()[0].Rules, api.Rule{
		Verbs: []string{"*"}, Kinds: []string{"service", "config", "variable"}, Stacks: []string{"blog"},
	})}
	if err := clusterapi.SetRole(t.Context(), w.node.Control(), mixed); err != nil {
		t.Fatal(err)
	}
	viewer := w.token(api.TokenRequest{Name: "viewer", Role: access.View})
	for name, token := range map[string]string{
		"view":                  viewer,
		"view in the stack":     w.token(api.TokenRequest{Name: "guest", Role: access.View, Stacks: []string{"shop"}}),
		"deploy to other stack": w.token(api.TokenRequest{Name: "blogger", Role: mixed.Name}),
	} {
		if found := w.pathsWithValues(token, paths); len(found) > 0 {
			t.Errorf("%s sees values at %q", name, found)
		}
	}
	if _, body := w.call(viewer, http.MethodGet, "/services/shop_web", ""); !strings.Contains(body, `"SHORT=`+masking.Mask+`"`) {
		t.Errorf("the reader does not see the names of variables: %s", body)
	}

	// The same requests find the values for those who may deploy, and the reader's requests have not changed them.
	found := w.pathsWithValues(w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}}), paths)
	for _, path := range []string{
		"/v1.52/services/shop_web", "/v1.41/services", "/v1.52/tasks", "/v1.41/configs", "/v1.41/shoal/stacks/shop/rollback",
		"/shoal/ui/services/shop_web/file",
	} {
		if !slices.Contains(found, path) {
			t.Errorf("the role deploy sees no values at %s, only at %q", path, found)
		}
	}
	deployer := w.token(api.TokenRequest{Name: "operator", Role: access.Deploy})
	for _, path := range []string{"/containers/c1/json", "/containers/c1/top", "/events?since=1&until=2"} {
		if _, body := w.call(deployer, http.MethodGet, path, ""); !strings.Contains(body, planted) {
			t.Errorf("the role deploy sees no values at %s: %s", path, body)
		}
	}

	u.put(&api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: "shop_data", Labels: map[string]string{api.StackLabel: "shop"}})
	u.run("shop", "down", 0)
	for token, sees := range map[string]bool{viewer: false, deployer: true} {
		if _, body := w.call(token, http.MethodGet, "/shoal/stacks/shop/down", ""); strings.Contains(body, planted) != sees {
			t.Errorf("the removed services should show values: %t, and are %s", sees, body)
		}
	}
}

func TestFiltersConfirmNoGuess(t *testing.T) {
	_, w := newPlantedWorld(t)
	viewer := w.token(api.TokenRequest{Name: "viewer", Role: access.View})
	filter := func(label string) string { return "?filters=" + url.QueryEscape(`{"label":["`+label+`"]}`) }
	guess := filter("key=" + planted + "-new")
	for _, tt := range []struct{ token, path, want string }{
		{"", "/services" + guess, "shop_db"},
		{viewer, "/services" + guess, "[]\n"},
		{viewer, "/services" + filter("key"), "shop_db"},
		{viewer, "/services" + filter(api.StackLabel+"=shop"), "shop_db"},
		{viewer, "/containers/json" + guess, "requires a role that may deploy"},
		{viewer, "/volumes" + guess, "requires a role that may deploy"},
		{viewer, "/events" + guess + "&since=1&until=2", "requires a role that may deploy"},
		{viewer, "/containers/json" + filter(api.StackLabel+"=shop"), "c1"},
	} {
		_, body := w.call(tt.token, http.MethodGet, tt.path, "")
		if !strings.Contains(body, tt.want) || tt.want == "[]\n" && body != tt.want {
			t.Errorf("%s: %s, want %s", tt.path, body, tt.want)
		}
	}
}

func TestMasksAreNeverStored(t *testing.T) {
	u, w := newPlantedWorld(t)
	viewer := w.token(api.TokenRequest{Name: "viewer", Role: access.View})
	var service swarm.Service
	var config swarm.Config
	for path, into := range map[string]any{"/v1.44/services/shop_web": &service, "/configs/shop_settings": &config} {
		if _, body := w.call(viewer, http.MethodGet, path, ""); json.Unmarshal([]byte(body), into) != nil {
			t.Fatalf("%s: %s", path, body)
		}
	}
	update := func(version swarm.Version) string { return "/update?version=" + strconv.FormatUint(version.Index, 10) }
	for path, spec := range map[string]any{
		"/services/shop_web" + update(service.Version):    service.Spec,
		"/configs/shop_settings" + update(config.Version): config.Spec,
		"/shoal/configs/shop_settings/replace":            config.Spec,
		"/configs/create":                                 swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "copy"}, Data: config.Spec.Data},
	} {
		status, body := w.call("", http.MethodPost, path, string(raw(spec)))
		if status != http.StatusBadRequest || !strings.Contains(body, masking.Refusal) {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	u.run("shop", "env set STORED="+masking.Mask, 1, masking.Refusal)
	u.run("shop", "--token "+viewer+" stack rollback --dry-run --to 1 shop", 1, "may not update service shop_web", "!"+planted)

	// The smallest role that can scale a service reads the real values, and so writes them back.
	scaler := api.Role{Name: "scaler", Allow: []string{"*"}, Rules: append(access.BuiltIn()[0].Rules, api.Rule{
		Verbs: []string{"update"}, Kinds: []string{"service"}, Stacks: []string{"shop"},
	})}
	if err := clusterapi.SetRole(t.Context(), w.node.Control(), scaler); err != nil {
		t.Fatal(err)
	}
	u.run("shop", u.token("--role scaler scaler")+"service scale -d shop_web=2", 0)
	if env := u.spec("shop_web").TaskTemplate.ContainerSpec.Env; !slices.Contains(env, "STORED="+planted+"-new") {
		t.Errorf("after scaling, the service has %q", env)
	}
}

// TestPlanOfAReader checks that masks count as no change, and that a plan does not tell a right guess from a wrong one.
func TestPlanOfAReader(t *testing.T) {
	const project = `services: {web: {image: web, environment: [PASSWORD], command: "run ${PASSWORD}", ` + idle + `}}`
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": project, "shop/.env": "PASSWORD=right-guess"})
	u.run("shop", "up --pull never", 0)
	plan := u.token("--role view viewer") + "up --pull never --dry-run"
	u.run("shop", plan, 0, "does not show whether they change", "!"+masking.Mask)
	right := u.output("shop", plan, 0)
	u.write("shop/.env", "PASSWORD=wrong-guess")
	if wrong := u.output("shop", plan, 0); wrong != right {
		t.Errorf("the plan depends on the guess:\n%s\n%s", right, wrong)
	}
}

func TestHealthOutputOfTasksIsOnlyForAdministrators(t *testing.T) {
	engine := newFakeEngine(t, "1.50", "1.24", func(w http.ResponseWriter, _ *http.Request) {
		body := `{"Config":{"Labels":{"` + taskLabel + `":"t1"}},"State":{"Health":{"Log":[{"ExitCode":1,"Output":"` + planted + `"}]}}}`
		_, _ = io.WriteString(w, body) // The client checks the response.
	})
	w := newWorld(t)
	w.handler = w.on(w.node, engine.host)
	for role, sees := range map[string]bool{access.View: false, access.Deploy: false, access.Admin: true} {
		_, body := w.call(w.token(api.TokenRequest{Name: "as-" + role, Role: role}), http.MethodGet, "/containers/c1/json", "")
		if strings.Contains(body, planted) != sees || !strings.Contains(body, `"ExitCode":1`) {
			t.Errorf("the role %s gets %s", role, body)
		}
	}
}
