package buildkit

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/registry"
	"google.golang.org/protobuf/encoding/protowire"
)

func TestSessionAnswers(t *testing.T) {
	s := &Session{
		Secrets: map[string][]byte{"key": []byte("sesame")},
		Logins:  map[string]registry.AuthConfig{"docker.io": {Username: "me", Password: "pw"}, "acr.example": {Username: "x", IdentityToken: "token"}},
	}
	for _, c := range []struct{ method, name, status, first, second string }{
		{methodSecret, "key", "0", "sesame", ""},
		{methodSecret, "other", "5", "", ""},
		{methodLogin, "registry-1.docker.io", "0", "me", "pw"},
		{methodLogin, "acr.example", "0", "", "token"},
		{methodLogin, "other.example", "0", "", ""},
		{methodFiles, "", "5", "", ""},
		{"/moby.filesync.v1.Auth/GetTokenAuthority", "docker.io", "12", "", ""},
	} {
		question, w := encode([]byte(c.name)), httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodPost, c.method, bytes.NewReader(append([]byte{0, 0, 0, 0, byte(len(question))}, question...))))
		answer := decode(w.Body.Bytes()[min(5, w.Body.Len()):])
		if status := w.Result().Trailer.Get("Grpc-Status"); status != c.status || answer.text(1) != c.first || answer.text(2) != c.second {
			t.Errorf("%+v: status %s, answer %q", c, status, w.Body)
		}
	}
}

func field(n protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, n, protowire.BytesType), strings.Join(parts, "")))
}

func number(n protowire.Number, v uint64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, n, protowire.VarintType), v))
}

func TestProgress(t *testing.T) {
	at := func(n protowire.Number, second uint64) string { return field(n, number(1, 1000+second)) }
	vertex := func(name string, more ...string) string {
		return field(fieldVertexes, slices.Concat([]string{field(vertexDigest, name), field(vertexName, name), at(vertexStarted, 0)}, more)...)
	}
	log := func(text string) string {
		return field(fieldLogs, field(logVertex, "RUN"), at(logTime, 1), field(logText, text))
	}
	transfer := func(second, bytes uint64, more string) string {
		return field(fieldStatuses, field(statusID, "layer"), field(statusVertex, "FROM"), number(statusCurrent, bytes), at(statusTime, second), more)
	}
	var out strings.Builder
	p := NewProgress(&out)
	for _, response := range []string{
		vertex("FROM") + transfer(0, 0, ""), transfer(1, 10, ""), transfer(6, 20, ""),
		transfer(7, 30, at(statusCompleted, 7)) + vertex("FROM", at(vertexCompleted, 7)),
		vertex("COPY", at(vertexCompleted, 0), number(vertexCached, 1)), vertex("COPY", at(vertexCompleted, 0), number(vertexCached, 1)),
		vertex("RUN") + log("10%\r100%\r\nhal"), log("f\nrest"), "\xff\xff",
		vertex("RUN", at(vertexCompleted, 2), field(vertexError, "exit code: 1")),
	} {
		p.Show([]byte(response))
	}
	const want = `#1 FROM
#1 layer 20B
#1 layer 30B done
#1 DONE 7.0s

#2 COPY
#2 CACHED

#3 RUN
#3 1.000 100%
#3 1.000 half
#3 2.000 rest
#3 ERROR: exit code: 1
`
	if out.String() != want {
		t.Errorf("got\n%s", &out)
	}
}
