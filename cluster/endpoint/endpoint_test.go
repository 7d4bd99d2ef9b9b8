package endpoint

import (
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
)

func TestDeclarationsAreComplete(t *testing.T) {
	seen := map[string]bool{}
	stream := reflect.TypeFor[Stream]()
	for _, s := range All() {
		route := s.Method + " " + s.PathTo("x")
		if seen[s.Name] || seen[route] {
			t.Errorf("%s: the name or the route %s is declared twice", s.Name, route)
		}
		seen[s.Name], seen[route] = true, true
		if s.Summary == "" || describeRights(s.Rights) == "" || placements[s.RunsOn] == "" {
			t.Errorf("%s: the summary, the rights or the placement is missing", s.Name)
		}
		if strings.Count(s.Path, "{") > 1 {
			t.Errorf("%s: the path has more than one variable", s.Name)
		}
		if (s.Request == stream) != (s.RequestMedia != "") || (s.Response == stream) != (s.ResponseMedia != "") {
			t.Errorf("%s: streams need a media type, and other bodies must not have one", s.Name)
		}
	}
}

func TestParamsSurviveARequest(t *testing.T) {
	type params struct {
		Text    string       `query:"text"`
		Flag    bool         `query:"flag"`
		Unset   bool         `query:"unset"`
		List    []string     `query:"list"`
		Filters filters.Args `query:"filters"`
		Header  string       `header:"X-Test"`
	}
	want := params{Text: "a&b=c ü", Flag: true, List: []string{"x", "y/z"}, Filters: filters.NewArgs(filters.Arg("id", "1")), Header: "h"}
	query, header, err := EncodeParams(want)
	if err != nil || query.Has("unset") {
		t.Fatalf("query %v, error %v", query, err)
	}
	r := httptest.NewRequest("GET", "/?"+query.Encode(), nil)
	r.Header = header
	if got, err := DecodeParams[params](r); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for _, bad := range []string{"filters=x", "text=%zz"} {
		if _, err := DecodeParams[params](httptest.NewRequest("GET", "/?"+bad, nil)); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}
