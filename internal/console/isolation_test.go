package console

import (
	"bytes"
	"encoding/base64"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/mockleader"

	"go.uber.org/zap"
)

// recorder keeps all that the console sends to the API.
type recorder struct {
	next http.Handler
	mu   sync.Mutex
	sent bytes.Buffer
}

func (r *recorder) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	body, _ := io.ReadAll(q.Body)
	q.Body = io.NopCloser(bytes.NewReader(body))
	r.mu.Lock()
	r.sent.WriteString(q.URL.String() + "\n")
	_ = q.Header.Write(&r.sent)
	r.sent.Write(body)
	r.mu.Unlock()
	r.next.ServeHTTP(w, q)
}

// TestStackFileGetsNothingOfTheMachine checks that a browser's stack file cannot read the files, the variables or the
// logins of the manager, neither in a plan nor in a deployment.
func TestStackFileGetsNothingOfTheMachine(t *testing.T) {
	const canary = "canary7f3a"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"variables":   "A=" + canary,
		".env":        "IMAGE=" + canary,
		"other.yml":   "services: {web: {image: " + canary + "}}",
		"Dockerfile":  "FROM " + canary,
		"config.json": `{"auths": {"registry.example": {"username": "ann", "password": "` + canary + `"}}}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"CANARY", "SHOAL_TOKEN", "SHOAL_HOST", "SHOAL_CONTEXT", "IMAGE"} {
		t.Setenv(name, canary)
	}
	t.Setenv("COMPOSE_PROFILES", "extra")
	t.Setenv("DOCKER_CONFIG", dir)
	t.Chdir(dir)

	// submit plans and deploys a file. It deploys the file even if it has no plan.
	submit := func(text, image string) (planned bool, sent string) {
		cluster := &recorder{next: mockleader.WithDeployments(&manager{rights: everything, index: "7"})}
		h, err := New(Config{API: cluster, Log: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		b := browser{t, h}
		fields := map[string]string{"stack": "s", "text": text, "env.IMAGE": image}
		page := b.send(fields, nil, "").Body.String()
		fields["do"], fields["index"], fields["planned"] = "deploy", "7", hidden(page, "planned")
		planned = fields["planned"] != ""
		if !planned {
			fields["planned"] = (&draft{Stack: "s", Text: text}).hash()
		}
		answer := b.send(fields, nil, "")
		if deployed := answer.Code == http.StatusSeeOther; deployed != planned || strings.Contains(answer.Body.String(), "changed after the plan was made") {
			t.Errorf("%s: planned=%v, deployed=%v\n%s", text, planned, deployed, answer.Body)
		}
		cluster.mu.Lock()
		defer cluster.mu.Unlock()
		sent = cluster.sent.String()
		all := sent + page + answer.Body.String()
		encoded := base64.StdEncoding.EncodeToString([]byte("A=" + canary))
		if strings.Contains(all, canary) || strings.Contains(all, encoded) || registryAuth.MatchString(sent) {
			t.Errorf("%s: something of the machine was sent or shown:\n%s", text, all)
		}
		return planned, sent
	}

	plain := "services: {web: {image: 'registry.example/x:${IMAGE:-none}', environment: [CANARY]}, other: {image: y, profiles: [extra]}}"
	if planned, sent := submit(plain, ""); !planned || !strings.Contains(sent, "x:none") || strings.Contains(sent, "s_other") {
		t.Errorf("a plan should be made without the machine's variables:\n%s", sent)
	}
	if planned, sent := submit(plain, "mine"); !planned || !strings.Contains(sent, "x:mine") {
		t.Errorf("a plan should be made with the given variables:\n%s", sent)
	}
	for _, text := range []string{
		"services: {web: {image: x, env_file: DIR/variables}}",
		"services: {web: {image: x, env_file: variables}}",
		"services: {web: {image: x, label_file: DIR/variables}}",
		"services: {web: {extends: {file: DIR/other.yml, service: web}}}",
		"services: {web: {build: DIR}}",
		"include: [DIR/other.yml]",
		"{services: {web: {image: x, secrets: [a]}}, secrets: {a: {file: DIR/variables}}}",
		"{services: {web: {image: x, configs: [a]}}, configs: {a: {file: DIR/variables}}}",
	} {
		if planned, sent := submit(strings.ReplaceAll(text, "DIR", dir), ""); planned || strings.Contains(sent, "/create") {
			t.Errorf("%s should be refused:\n%s", text, sent)
		}
	}
}

// registryAuth matches a request header that has credentials.
var registryAuth = regexp.MustCompile(`X-Registry-Auth: \S`)
