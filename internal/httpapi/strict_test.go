package httpapi

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
)

func TestUnknownFields(t *testing.T) {
	for body, want := range map[string]struct{ docker, own string }{ // the name of the field that is expected to be rejected
		`{"Name":"a","labels":{"x":"y"}}`: {},
		`{"Fresh":1}`:                     {own: "Fresh"},
		`{"TaskTemplate":{"ContainerSpec":{"Image":"b","Fresh":"x"}}}`:    {own: "TaskTemplate.ContainerSpec.Fresh"},
		`{"EndpointSpec":{"Ports":[{},{"TargetPort":80,"Fresh":[1]}]}}`:   {own: "EndpointSpec.Ports.Fresh"},
		`{"TaskTemplate":{"ContainerSpec":{"Labels":{"Fresh":"x"}}}}`:     {},
		`{"Fresh":null,"New":"","Other":{ },"More":[ ],"No":false,"N":0}`: {},
		`null`: {},
		`{"TaskTemplate":{"Resources":{"SwapBytes":1048576}}}`:                                  {"TaskTemplate.Resources.SwapBytes", "TaskTemplate.Resources.SwapBytes"},
		`{"taskTemplate":{"resources":{"swapBytes":1048576}}}`:                                  {"taskTemplate.resources.swapBytes", "taskTemplate.resources.swapBytes"},
		`{"TaskTemplate":{"Resources":{"MemorySwappiness":0}}}`:                                 {docker: "TaskTemplate.Resources.MemorySwappiness"},
		`{"TaskTemplate":{"Resources":{"MemorySwappiness":null}}}`:                              {},
		`{"TaskTemplate":{"Resources":{"Limits":{"GenericResources":[]}}}}`:                     {},
		`{"TaskTemplate":{"Resources":{"Limits":{"GenericResources":[{}]}}}}`:                   {"TaskTemplate.Resources.Limits.GenericResources", "TaskTemplate.Resources.Limits.GenericResources"},
		`{"TaskTemplate":{"ContainerSpec":{"StopGracePeriod":5,"Healthcheck":{"Interval":1}}}}`: {},
	} {
		for path, want := range map[string]string{"/v1.44/services/create": want.docker, "/v1.44/shoal/preview": want.own} {
			err := checkFields(path, json.RawMessage(body), reflect.TypeFor[*swarm.ServiceSpec]())
			if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), "field "+want+" is not supported")) {
				t.Errorf("%s %s: %v, want %q", path, body, err, want)
			}
		}
	}
}

// TestNotesOfClients covers the extra fields that dockerode (used by CapRover and Dokploy), Portainer and
// other clients send in request bodies, and that Docker ignores.
func TestNotesOfClients(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	h.create("web", 1, "")
	version := func(path string) string { return get[swarm.Service](h, path).Version.String() }
	for _, c := range []struct{ path, body, object string }{
		{"/services/web/update", `{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"b"}},"version":7,"authconfig":{"username":"u"}}`, "/services/web"},
		{"/services/create", `{"Name":"app","registryId":3,"TaskTemplate":{"ContainerSpec":{"Image":"b","Mounts":[{"Type":"bind","Source":"/tmp","Target":"/x","$$hashKey":"object:77"}]}}}`, ""},
		{"/nodes/n1/update", `{"Name":"","Availability":"active","Role":"manager","Labels":{},"Id":"n1","Version":7}`, "/nodes/n1"},
		{"/networks/create", `{"Name":"front","Driver":"overlay","Attachable":true,"name":"front","id":"front"}`, ""},
		{"/secrets/create", `{"Name":"key","Data":"eA==","_query":{"x":1}}`, ""},
		{"/secrets/key/update", `{"Name":"key","Labels":{"a":"b"},"version":7,"ID":"key"}`, "/secrets/key"},
		{"/configs/create", `{"Name":"conf","Data":"eA==","CreatedAt":"now"}`, ""},
		{"/swarm/update", `{"Name":"default","version":7}`, "/swarm"},
	} {
		path := c.path
		if c.object != "" {
			path += "?version=" + version(c.object)
		}
		if status, _, answer := h.call("POST", path, c.body); status >= 300 {
			t.Errorf("%s %s: %d %s", path, c.body, status, answer)
		}
	}
}

// TestSpecRoundTrip checks that a spec built with the Docker SDK's types is returned unchanged, and that an
// update based on an old version fails as out of sequence.
func TestSpecRoundTrip(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	s := h.create("web", 1, `,"Labels":{"a":"b"},"UpdateConfig":{"Parallelism":2,"Order":"start-first"}`)
	spec := s.Spec
	spec.TaskTemplate.ContainerSpec.Env = []string{"A=b"}
	body, err := json.Marshal(spec)
	if err != nil {
		t.Fatal(err)
	}
	path := "/services/" + s.ID + "/update?version="
	if status, _, answer := h.call("POST", path+"1", string(body)); status != 500 || !strings.Contains(answer, "update out of sequence") {
		t.Errorf("an old version: %d %s", status, answer)
	}
	if status, _, answer := h.call("POST", path+jsonNumber(s.Version.Index), string(body)); status != 200 {
		t.Fatalf("%d %s", status, answer)
	}
	if d := cmp.Diff(spec, get[swarm.Service](h, "/services/web").Spec); d != "" {
		t.Errorf("(-sent +read)\n%s", d)
	}
	fresh := strings.Replace(string(body), `"TaskTemplate":{`, `"TaskTemplate":{"Resources":{"SwapBytes":7},`, 1)
	if status, _, answer := h.call("POST", "/v1.50"+path+"1", fresh); status != 501 || !strings.Contains(answer, "TaskTemplate.Resources.SwapBytes") {
		t.Errorf("a field of another time: %d %s", status, answer)
	}
}

func jsonNumber(n uint64) string { b, _ := json.Marshal(n); return string(b) }
