package console

import (
	"bytes"
	"encoding/binary"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/shoal-cluster/shoal/internal/test/mockleader"

	"go.uber.org/zap"
)

// manager is a fake API of an empty cluster. It counts the objects that are created.
type manager struct {
	mu      sync.Mutex
	rights  string
	index   string
	created int
	body    string
	preview string // the fields of the answer to a dry run
}

func (m *manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	answer := "[]"
	switch path := r.URL.Path; {
	case path == "/shoal/rights":
		answer = `{"Who": "ann", ` + m.rights + `}`
	case path == "/shoal/overview":
		answer = `{}`
	case strings.HasSuffix(path, "/info"):
		answer = `{"Swarm": {"ControlAvailable": true}}`
	case strings.HasSuffix(path, "/deployments"):
		// The mock lists no deployments.
	case strings.HasPrefix(path, "/shoal/stacks/"):
		answer = `{"Index": ` + m.index + `}`
		if is := r.Header.Get("Shoal-If-Index"); is != "" && !strings.HasSuffix(is, "="+m.index) {
			w.WriteHeader(http.StatusConflict)
			answer = `{"message": "the cluster has changed since"}`
		}
	case path == "/shoal/preview":
		answer = `[{` + m.preview + `}]`
	case strings.HasSuffix(path, "/create"):
		raw, _ := io.ReadAll(r.Body)
		m.created++
		m.body += string(raw)
		answer = `{"ID": "x"}`
	case strings.Contains(path, "/services/"):
		answer = `{"ID": "x", "Spec": {"Name": "shop_web", "TaskTemplate": {"ContainerSpec": {"Image": "x"}}, "Mode": {"Replicated": {"Replicas": 0}}}}`
	}
	_, _ = io.WriteString(w, answer)
}

type browser struct {
	t       *testing.T
	console http.Handler
}

func newBrowser(t *testing.T, m *manager) browser {
	h, err := New(Config{API: mockleader.WithDeployments(m), Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	return browser{t, h}
}

// send submits the deploy form in the way that a browser without JavaScript does.
func (b browser) send(fields map[string]string, upload []byte, name string) *httptest.ResponseRecorder {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for field, value := range fields {
		_ = form.WriteField(field, value)
	}
	if upload != nil {
		part, _ := form.CreateFormFile("upload", name)
		_, _ = part.Write(upload)
	}
	_ = form.Close()
	r := httptest.NewRequestWithContext(b.t.Context(), http.MethodPost, Prefix+"deploy", &body)
	r.Header.Set("Content-Type", form.FormDataContentType())
	w := httptest.NewRecorder()
	b.console.ServeHTTP(w, r)
	return w
}

const everything = `"All": true`

func hidden(page, name string) string {
	found := regexp.MustCompile(`name="` + name + `" value="([^"]*)"`).FindStringSubmatch(page)
	if found == nil {
		return ""
	}
	return found[1]
}

// TestDeployWhatWasPlanned checks that a stack file is deployed exactly as its plan showed, or not at all.
func TestDeployWhatWasPlanned(t *testing.T) {
	m := &manager{rights: everything, index: "7"}
	b := newBrowser(t, m)
	fields := map[string]string{"stack": "shop", "text": "services: {web: {image: 'x:${TAG}'}}", "env.TAG": "1"}
	page := b.send(fields, nil, "").Body.String()
	if m.created > 0 || !strings.Contains(page, "shop_web") || hidden(page, "index") != "7" {
		t.Fatalf("there should be a plan, and nothing else:\n%s", page)
	}
	fields["do"], fields["planned"], fields["index"] = "deploy", hidden(page, "planned"), "7"
	for field, value := range map[string]string{"text": "services: {web: {image: other}}", "env.TAG": "2", "stack": "blog", "prune": "1", "compose": "1"} {
		was := fields[field]
		fields[field] = value
		if w := b.send(fields, nil, ""); w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), "changed after the plan was made") || m.created > 0 {
			t.Errorf("with another %s: %d\n%s", field, w.Code, w.Body)
		}
		if fields[field] = was; was == "" {
			delete(fields, field)
		}
	}
	m.index = "8"
	if w := b.send(fields, nil, ""); !strings.Contains(w.Body.String(), "the cluster has changed since") || m.created > 0 {
		t.Errorf("in another cluster: %d\n%s", w.Code, w.Body)
	}
	m.index = "7"
	if w := b.send(fields, nil, ""); w.Code != http.StatusSeeOther || w.Header().Get("Location") != Prefix+"deploy/shop" {
		t.Errorf("should be deployed: %d %s\n%s", w.Code, w.Header(), w.Body)
	}
	for giveUp := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		m.mu.Lock()
		done := m.created == 2 && strings.Contains(m.body, `"x:1"`)
		m.mu.Unlock()
		if done {
			break
		}
		if time.Now().After(giveUp) {
			t.Fatalf("a network and a service should be created, not %d objects: %s", m.created, m.body)
		}
	}
}

// TestDroppedFile checks that uploaded stack files are accepted in the encodings that editors use, and that
// HTML in their content is escaped.
func TestDroppedFile(t *testing.T) {
	text := "services:\r\n  web:\r\n    image: x # </textarea><script>alert(1)</script> größer\r\n"
	wide := []byte{0xFF, 0xFE}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	b := newBrowser(t, &manager{rights: everything, index: "7"})
	for file, stack := range map[string]string{"shop.yml": "shop", "compose.yaml": ""} {
		for encoding, data := range map[string][]byte{"UTF-8": []byte(text), "mark": []byte("\ufeff" + text), "UTF-16": wide} {
			page := b.send(map[string]string{"stack": ""}, data, file).Body.String()
			if !strings.Contains(page, "größer") || strings.Contains(page, "<script>alert") || !strings.Contains(page, `name="stack" value="`+stack+`"`) || !strings.Contains(page, "_web <small>service") {
				t.Errorf("%s in %s:\n%s", file, encoding, page)
			}
		}
	}
	if w := b.send(nil, []byte{0, 1, 2}, "x.yml"); !strings.Contains(w.Body.String(), "save the file as UTF-8") {
		t.Errorf("no text: %s", w.Body)
	}
	if w := b.send(nil, make([]byte, maxForm+1), "x.yml"); !strings.Contains(w.Body.String(), "larger than 4 MiB") {
		t.Errorf("too large: %d %.2000s", w.Code, w.Body)
	}
}

// TestProblemsHaveLines checks that an error in a stack file is shown with its line number, and that the line
// is highlighted.
func TestProblemsHaveLines(t *testing.T) {
	b := newBrowser(t, &manager{rights: everything, index: "7"})
	for text, want := range map[string]string{
		"services:\n  web:\n    imag: x":                      "Line 3",
		"services:\n  web: {image: x, env_file: /etc/passwd}": "Line 2",
		"services:\n\tweb: {image: x}":                        "Line 2",
	} {
		page := b.send(map[string]string{"stack": "s", "text": text}, nil, "").Body.String()
		if !strings.Contains(page, want+"</a>") || !strings.Contains(page, `<span class="bad">`) || strings.Contains(page, `value="deploy"`) {
			t.Errorf("%q: %s should be marked, and nothing be deployed:\n%s", text, want, page)
		}
	}
}

// TestDeployNeedsRights checks that the web console does not offer the deploy form to users without
// permission to deploy.
func TestDeployNeedsRights(t *testing.T) {
	b := newBrowser(t, &manager{rights: `"Allowed": ["read service"]`, index: "7"})
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, Prefix+"deploy", nil)
	w := httptest.NewRecorder()
	b.console.ServeHTTP(w, r)
	if page := w.Body.String(); strings.Contains(page[strings.Index(page, "<main"):], "<button") || !strings.Contains(page, "does not allow you to deploy") || strings.Contains(page, `href="deploy"`) {
		t.Errorf("%s", page)
	}
	if w := b.send(map[string]string{"text": "services: {web: {imagx: x}}"}, nil, ""); w.Code != http.StatusForbidden || strings.Contains(w.Body.String(), "imagx") {
		t.Errorf("the file should not be read: %d\n%s", w.Code, w.Body)
	}
}

func TestQuestionsNeedAConfirmation(t *testing.T) {
	m := &manager{rights: everything, index: "7", preview: `"Questions": [{"Kind": "replace-data", "Subject": "db", "Text": "starts empty"}]`}
	b := newBrowser(t, m)
	fields := map[string]string{"stack": "shop", "text": "services: {web: {image: x}}", "index": "7"}
	page := b.send(fields, nil, "").Body.String()
	fields["do"] = "deploy"
	fields["planned"] = hidden(page, "planned")
	if w := b.send(fields, nil, ""); !strings.Contains(w.Body.String(), "not confirmed: starts empty") || m.created > 0 {
		t.Fatalf("without a confirmation: %d\n%s", w.Code, w.Body)
	}
	fields["confirmed"] = hidden(page, "confirmed")
	if w := b.send(fields, nil, ""); w.Code != http.StatusSeeOther {
		t.Errorf("with a confirmation: %d\n%s", w.Code, w.Body)
	}
}
