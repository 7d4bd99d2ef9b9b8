package httpapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
)

// seen is a request as the engine received it.
type seen struct {
	path  string
	query url.Values
	body  map[string]any
}

// at returns the value at a dot-separated path in the request body. Numbers in the path are list indexes.
func (s seen) at(path string) any {
	var v any = s.body
	for _, name := range strings.Split(path, ".") {
		switch o := v.(type) {
		case map[string]any:
			v = o[name]
		case []any:
			var i int
			_, _ = fmt.Sscan(name, &i)
			v = o[i]
		default:
			return nil
		}
	}
	return v
}

// translated sends a request through shoal to a fake Docker engine with the given API version. It returns the
// request that the engine received, or nil if the engine received no request.
func translated(t *testing.T, api, minimum, method, path, body string) (*seen, int, string) {
	t.Helper()
	var mu sync.Mutex
	var got *seen
	e := newFakeEngine(t, api, minimum, func(w http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		got = &seen{path: r.URL.Path, query: r.URL.Query()}
		_ = json.Unmarshal(text, &got.body)
		w.WriteHeader(http.StatusNoContent)
	})
	status, _, answer := newHarness(t, e.host).call(method, path, body)
	mu.Lock()
	defer mu.Unlock()
	return got, status, answer
}

// TestOptionsThatAnEngineDoesNotKnow checks that options that the engine does not support are rejected with
// an error that names the option, as the Docker client does. The same options are forwarded unchanged to an
// engine that supports them.
func TestOptionsThatAnEngineDoesNotKnow(t *testing.T) {
	host := func(field, value string) string {
		return fmt.Sprintf(`{"Image":"a","HostConfig":{%q:%s}}`, field, value)
	}
	mount := func(m string) string { return host("Mounts", "[{"+m+"}]") }
	on := func(settings string) string {
		return `{"Image":"a","HostConfig":{"NetworkMode":"n"},"NetworkingConfig":{"EndpointsConfig":{"n":{` + settings + `}}}}`
	}
	connect := func(settings string) string { return `{"Container":"c","EndpointConfig":{` + settings + `}}` }
	for _, c := range []struct{ before, since, option, method, path, body string }{
		{"1.41", "1.42", "--signal", "POST", "/containers/c/stop?signal=SIGINT&t=3", ""},
		{"1.41", "1.42", "--signal", "POST", "/containers/c/restart?signal=SIGINT", ""},
		{"1.42", "1.43", "--annotation", "POST", "/containers/create", host("Annotations", `{"a":"b"}`)},
		{"1.43", "1.44", "--health-start-interval", "POST", "/containers/create", `{"Image":"a","Healthcheck":{"StartInterval":1000000000}}`},
		{"1.43", "1.44", "--health-start-interval", "POST", "/commit?container=c", `{"Healthcheck":{"StartInterval":1000000000}}`},
		{"1.43", "1.44", "--mount bind-recursive=readonly", "POST", "/containers/create", mount(`"Type":"bind","BindOptions":{"ReadOnlyForceRecursive":true}`)},
		{"1.43", "1.44", "--network mac-address", "POST", "/networks/n/connect", connect(`"MacAddress":"02:42:ac:11:00:77"`)},
		{"1.44", "1.45", "--mount volume-subpath", "POST", "/containers/create", mount(`"Type":"volume","VolumeOptions":{"Subpath":"a"}`)},
		{"1.45", "1.46", "--mount tmpfs-options", "POST", "/containers/create", mount(`"Type":"tmpfs","TmpfsOptions":{"Options":[["noexec"]]}`)},
		{"1.45", "1.46", optionSysctls, "POST", "/containers/create", on(`"DriverOpts":{"` + optionSysctls + `":"net.ipv4.conf.IFNAME.log_martians=1"}`)},
		{"1.45", "1.46", optionSysctls, "POST", "/networks/n/connect", connect(`"DriverOpts":{"` + optionSysctls + `":"net.ipv4.conf.IFNAME.log_martians=1"}`)},
		{"1.45", "1.46", "--platform", "POST", "/images/a/b/push?platform=%7B%7D", ""},
		{"1.47", "1.48", "--mount type=image", "POST", "/containers/create", mount(`"Type":"image","Source":"b","Target":"/b"`)},
		{"1.47", "1.48", "--network gw-priority", "POST", "/containers/create", on(`"GwPriority":1`)},
		{"1.47", "1.48", "--gw-priority", "POST", "/networks/n/connect", connect(`"GwPriority":1`)},
		{"1.47", "1.48", optionInterface, "POST", "/containers/create", on(`"DriverOpts":{"` + optionInterface + `":"lan0"}`)},
		{"1.47", "1.48", "--ipv4=false", "POST", "/networks/create", `{"Name":"n","EnableIPv4":false}`},
		{"1.47", "1.48", "--max-used-space", "POST", "/build/prune?max-used-space=1", ""},
		{"1.47", "1.48", "--platform", "GET", "/images/a/b/history?platform=%7B%7D", ""},
		{"1.47", "1.48", "--platform", "GET", "/images/a/b/get?platform=%7B%7D", ""},
		{"1.47", "1.48", "--platform", "GET", "/images/get?names=a&platform=%7B%7D", ""},
		{"1.47", "1.48", "--platform", "POST", "/images/load?platform=%7B%7D", ""},
		{"1.48", "1.49", "--platform", "GET", "/images/a/b/json?platform=%7B%7D", ""},
		{"1.49", "1.50", "--platform", "DELETE", "/images/a/b?platforms=%7B%7D", ""},
		{"1.51", "1.52", "several --platform", "GET", "/images/a/b/get?platform=%7B%7D&platform=%7B%7D", ""},
		{"1.51", "1.52", "several --platform", "POST", "/images/load?platform=%7B%7D&platform=%7B%7D", ""},
		{"1.53", "1.54", "--network mac-address", "POST", "/networks/n/connect", connect(`"MacAddress":"02:42:ac:11:00:77"`)},
		{"1.54", "1.55", "image attestations", "GET", "/images/a/b/attestations", ""},
		{"1.54", "1.55", "limits for single devices", "POST", "/containers/c/update", `{"BlkioDeviceReadBps":[]}`},
		{"1.55", "1.56", "--umask", "POST", "/containers/create", host("Umask", "0")},
	} {
		client := "/v1.50"
		if v, _ := parseVersion(c.since); (version{1, 50}).less(v) {
			client = "/v1.56"
		}
		got, status, answer := translated(t, c.before, "1.24", c.method, client+c.path, c.body)
		want := fmt.Sprintf(`\"%s\" requires API version %s, but the Docker daemon API version is %s (engine engine of this node)`, c.option, c.since, c.before)
		if got != nil || status != 400 || !strings.Contains(answer, want) {
			t.Errorf("%s %s on %s: %d %s\nwant %s", c.method, c.path, c.before, status, answer, want)
		}
		if got, status, answer := translated(t, c.since, "1.24", c.method, client+c.path, c.body); got == nil || status != 204 {
			t.Errorf("%s %s on %s: %d %s", c.method, c.path, c.since, status, answer)
		}
	}
}

// TestRequestsKeepTheirMeaning checks that requests are translated when the API versions of the client and
// the engine express the same thing differently.
func TestRequestsKeepTheirMeaning(t *testing.T) {
	const old, recent = "1.41", "1.52"
	for _, c := range []struct {
		name, api, minimum       string
		method, path, body       string
		wantQuery, field, wanted string
	}{
		{"signal of an old client was ignored", recent, "1.44", "POST", "/v1.41/containers/c/stop?signal=SIGINT&t=3", "", "t=3", "", ""},
		{"all volumes for an old client", recent, "1.44", "POST", "/v1.41/volumes/prune", "", `filters={"all":{"true":true}}`, "", ""},
		{"all volumes on an old engine", old, "1.12", "POST", `/v1.42/volumes/prune?filters={"all":["true"],"label":["a"]}`, "", `filters={"label":{"a":true}}`, "", ""},
		{"no filters left", old, "1.12", "POST", `/v1.42/volumes/prune?filters={"all":["1"]}`, "", "filters=", "", ""},
		{"all streams for an old client", recent, "1.44", "GET", "/v1.41/containers/c/attach/ws?logs=1", "", "logs=1&stderr=1&stdin=1&stdout=1", "", ""},
		{"images by filter", recent, "1.44", "GET", "/v1.40/images/json?filter=a", "", `filters={"reference":{"a":true}}`, "", ""},
		{"cache that is to stay", "1.47", "1.24", "POST", "/v1.50/build/prune?all=1&reserved-space=7", "", "all=1&keep-storage=7", "", ""},
		{"one network of a name", old, "1.12", "POST", "/v1.50/networks/create", `{"Name":"n"}`, "", "CheckDuplicate", "true"},
		{
			"address of the first network", old, "1.12", "POST", "/v1.50/containers/create",
			`{"Image":"a","HostConfig":{"NetworkMode":"n"},"NetworkingConfig":{"EndpointsConfig":{"n":{"MacAddress":"02:42:ac:11:00:77"}}}}`,
			"", "MacAddress", "02:42:ac:11:00:77",
		},
		{"kernel memory is ignored", old, "1.12", "POST", "/v1.50/containers/create", `{"Image":"a","HostConfig":{"KernelMemory":7}}`, "", "HostConfig.KernelMemory", "<nil>"},
		{"kernel memory is ignored later", old, "1.12", "POST", "/v1.50/containers/c/update", `{"KernelMemory":7}`, "", "KernelMemory", "<nil>"},
		{"kernel memory of an old client", old, "1.12", "POST", "/v1.41/containers/create", `{"Image":"a","HostConfig":{"KernelMemory":7}}`, "", "HostConfig.KernelMemory", "7"},
		{
			"stray options of an old client", recent, "1.44", "POST", "/v1.41/containers/create",
			`{"Image":"a","HostConfig":{"Mounts":[{"Type":"tmpfs","Target":"/a","VolumeOptions":{"NoCopy":true}}]}}`, "", "HostConfig.Mounts.0.VolumeOptions", "<nil>",
		},
		{
			"binds of an old client", recent, "1.44", "POST", "/v1.41/containers/create",
			`{"Image":"a","HostConfig":{"Mounts":[{"Type":"bind","Source":"/a","Target":"/a","ReadOnly":true}]}}`, "", "HostConfig.Mounts.0.BindOptions.ReadOnlyNonRecursive", "true",
		},
		{"shared memory of an old client", recent, "1.44", "POST", "/v1.39/containers/create", `{"Image":"a"}`, "", "HostConfig.IpcMode", "shareable"},
		{"removal by an old client", recent, "1.44", "POST", "/v1.24/containers/create", `{"Image":"a","HostConfig":{"AutoRemove":true}}`, "", "HostConfig.AutoRemove", "false"},
		{"nothing to change", old, "1.12", "POST", "/v1.50/containers/create", `{"Image":"a","Unheard":"of"}`, "", "Unheard", "of"},
		{"what is no JSON", old, "1.12", "POST", "/v1.50/commit?container=c", "", "container=c", "", ""},
	} {
		path, query, _ := strings.Cut(c.path, "?")
		if strings.Contains(query, "{") {
			name, value, _ := strings.Cut(query, "=")
			query = name + "=" + url.QueryEscape(value)
		}
		got, status, answer := translated(t, c.api, c.minimum, c.method, path+"?"+query, c.body)
		if got == nil {
			t.Errorf("%s: %d %s", c.name, status, answer)
			continue
		}
		if asked, err := url.QueryUnescape(got.query.Encode()); err != nil || asked != c.wantQuery {
			t.Errorf("%s: the engine was asked %q, want %q", c.name, asked, c.wantQuery)
		}
		if c.field != "" && fmt.Sprint(got.at(c.field)) != c.wanted {
			t.Errorf("%s: %s is %v in %v", c.name, c.field, got.at(c.field), got.body)
		}
	}
}

// TestNamedVolumesSurvive checks that pruning keeps named volumes, even though engines before API 1.42 remove
// all unused volumes on "prune".
func TestNamedVolumesSurvive(t *testing.T) {
	id := func(c string) string { return strings.Repeat(c, 64) }
	var mu sync.Mutex
	var removed []string
	e := newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, r *http.Request) {
		name, isVolume := strings.CutPrefix(r.URL.Path, "/v1.41/volumes/")
		switch {
		case r.URL.Path == "/v1.41/volumes":
			if q := r.URL.Query().Get("filters"); q != `{"dangling":{"true":true},"driver":{"local":true}}` {
				t.Errorf("asked for volumes %s", q)
			}
			fmt.Fprintf(w, `{"Volumes":[{"Name":"keep"},{"Name":%q},{"Name":%q,"Labels":{"a":"b"}},{"Name":%q},{"Name":%q,"Options":{"type":"nfs"}}]}`, id("a"), id("b"), id("c"), id("d"))
		case r.URL.Path == "/v1.41/system/df":
			fmt.Fprintf(w, `{"Volumes":[{"Name":%q,"UsageData":{"Size":5}},{"Name":%q,"UsageData":{"Size":-1}}]}`, id("a"), id("b"))
		case r.Method == http.MethodDelete && isVolume && name == id("c"):
			w.WriteHeader(http.StatusConflict) // the volume came into use after it was listed
		case r.Method == http.MethodDelete && isVolume:
			mu.Lock()
			defer mu.Unlock()
			removed = append(removed, name)
			w.WriteHeader(http.StatusNoContent)
		default:
			t.Errorf("%s %s", r.Method, r.URL)
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	h := newHarness(t, e.host)
	for _, c := range []struct {
		filter string
		status int
		want   []string
		space  int
	}{
		{``, 200, []string{id("a"), id("b")}, 5},
		{`{"label":["a"]}`, 200, []string{id("b")}, 0},
		{`{"label!":["a"]}`, 200, []string{id("a")}, 5},
		{`{"all":["no"],"label":["x"]}`, 400, nil, 0},
		{`{"until":["1h"]}`, 400, nil, 0},
	} {
		mu.Lock()
		removed = nil
		mu.Unlock()
		status, _, body := h.call("POST", "/v1.42/volumes/prune?filters="+url.QueryEscape(c.filter), "")
		var report struct {
			VolumesDeleted []string
			SpaceReclaimed int
		}
		_ = json.Unmarshal([]byte(body), &report)
		mu.Lock()
		if status != c.status || !slices.Equal(removed, c.want) || !slices.Equal(report.VolumesDeleted, c.want) || report.SpaceReclaimed != c.space {
			t.Errorf("%s: %d %s, removed %v", c.filter, status, body, removed)
		}
		mu.Unlock()
	}
}

// TestSeveralNetworksAtOnce covers engines before API 1.44, which accept only one network when a container is
// created. The container must be connected to the other networks afterwards.
func TestSeveralNetworksAtOnce(t *testing.T) {
	var mu sync.Mutex
	var log []string
	refuse := ""
	e := newFakeEngine(t, "1.43", "1.12", func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			NetworkingConfig          struct{ EndpointsConfig map[string]any }
			Container, EndpointConfig any
		}
		_ = json.NewDecoder(r.Body).Decode(&body)
		mu.Lock()
		defer mu.Unlock()
		path := strings.TrimPrefix(r.URL.Path, "/v1.43")
		log = append(log, fmt.Sprint(r.Method, path, body.NetworkingConfig.EndpointsConfig["two"] != nil, len(body.NetworkingConfig.EndpointsConfig), body.Container != nil))
		switch {
		case path == "/containers/create":
			w.WriteHeader(http.StatusCreated)
			_, _ = io.WriteString(w, `{"Id":"c0","Warnings":["w"]}`)
		case refuse != "" && strings.Contains(path, refuse):
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"message":"network `+refuse+` not found"}`)
		}
	})
	h := newHarness(t, e.host)
	const body = `{"Image":"a","HostConfig":{"NetworkMode":"two"},"NetworkingConfig":{"EndpointsConfig":{"one":{},"two":{},"three":{"Aliases":["x"]}}}}`
	status, _, answer := h.call("POST", "/v1.50/containers/create?name=c", body)
	want := []string{"POST/containers/createtrue 1 false", "POST/networks/one/connectfalse 0 true", "POST/networks/three/connectfalse 0 true"}
	if status != 201 || answer != `{"Id":"c0","Warnings":["w"]}` || !slices.Equal(log, want) {
		t.Errorf("%d %s %q", status, answer, log)
	}
	log, refuse = nil, "three"
	status, _, answer = h.call("POST", "/v1.50/containers/create?name=c", body)
	if status != 404 || !strings.Contains(answer, "connect the new container to network three: network three not found") || log[len(log)-1] != "DELETE/containers/c0false 0 false" {
		t.Errorf("%d %s %q", status, answer, log)
	}
}

// TestChangesAreInOrder checks that the table of API changes is sorted by API version, except for the last
// entry, which sends the request.
func TestChangesAreInOrder(t *testing.T) {
	for i, c := range changes[:len(changes)-1] {
		if i > 0 && c.since.less(changes[i-1].since) || maxVersion.less(c.since) || c.what == "" {
			t.Errorf("%s %s %s", c.since, c.method, c.pattern)
		}
	}
}

// TestUnknownFieldsStay checks that a translated request keeps fields that do not exist in Docker's older API types.
func TestUnknownFieldsStay(t *testing.T) {
	body := `{"Image":"a","Future":{"big":12345678901234567890},"HostConfig":{"Umask":18,"KernelMemory":1,"Mounts":[{"Type":"bind","Source":"/a","Target":"/a","New":true}]},"NetworkingConfig":{"EndpointsConfig":{"n":{"New":[1]}}}}`
	// The engine is so old that KernelMemory must be removed from a newer client's request.
	got, status, answer := translated(t, "1.41", "1.24", "POST", "/v1.55/containers/create", body)
	if got == nil {
		t.Fatalf("%d %s", status, answer)
	}
	for path, want := range map[string]any{
		"HostConfig.Umask": 18.0, "Future.big": 12345678901234567890.0, "HostConfig.Mounts.0.New": true, "NetworkingConfig.EndpointsConfig.n.New.0": 1.0,
		"HostConfig.KernelMemory": nil, "HostConfig.Mounts.0.Source": "/a",
	} {
		if v := got.at(path); v != want {
			t.Errorf("%s is %v, not %v", path, v, want)
		}
	}
}

// TestAttestationsAreRead checks that reading an image's attestations requires only the read permission that
// reading images requires.
func TestAttestationsAreRead(t *testing.T) {
	if verb, kind := enginePermission("GET", "/images/app/attestations"); verb != access.Read || kind != access.Engine {
		t.Errorf("that needs %v of %v", verb, kind)
	}
}
