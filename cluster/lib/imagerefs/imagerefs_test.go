package imagerefs

import (
	"strings"
	"testing"
)

func TestList(t *testing.T) {
	const stages = "FROM a AS first\nFROM b AS second\nCOPY --from=c /x /x\nFROM first\n"
	for name, c := range map[string]struct {
		dockerfile string
		options    Options
		want       string
	}{
		"spellings":            {dockerfile: "FROM docker.io/library/a\nCOPY --from=a:latest / /", want: "a:latest"},
		"default of ARG":       {dockerfile: "ARG R=r.example\nARG B=\"$R/base\"\nFROM ${B}:${V:-1}", want: "r.example/base:1"},
		"given ARG":            {dockerfile: "ARG B=a\nFROM $B", options: Options{Args: map[string]string{"B": "b"}}, want: "b:latest"},
		"undeclared ARG":       {dockerfile: "FROM ${B:-a}", options: Options{Args: map[string]string{"B": "b"}}, want: "a:latest"},
		"last stage":           {dockerfile: stages, want: "a:latest"},
		"target":               {dockerfile: stages, options: Options{Target: "Second"}, want: "b:latest c:latest"},
		"context hides stage":  {dockerfile: stages, options: Options{Contexts: []string{"first"}}, want: "first:latest"},
		"stage named as image": {dockerfile: "FROM base AS base", want: "base:latest"},
		"stage by number":      {dockerfile: "FROM a\nFROM scratch\nCOPY --from=0 / /", want: "a:latest"},
		"stage by platform":    {dockerfile: "FROM a AS for-amd64\nFROM b AS for-arm64\nFROM for-$TARGETARCH", want: "a:latest b:latest"},
		"mount":                {dockerfile: "FROM scratch\nRUN --mount=type=bind,from=a,target=/a true", want: "a:latest"},
		"here-document":        {dockerfile: "FROM a\nRUN <<EOF\nFROM b\nEOF\n", want: "a:latest"},
		"growing variable":     {dockerfile: "ARG A=aa\n" + strings.Repeat("ARG A=$A$A\n", 20) + "FROM $A"},
		"no Dockerfile":        {},
	} {
		if got := strings.Join(List(c.dockerfile, c.options), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReplace(t *testing.T) {
	const dockerfile = "\ufeffARG B=base\r\nfrom --platform=$BUILDPLATFORM \\\r\n  $B as one\r\nFROM base-2\r\nCOPY --from=one /a /a\r\n" +
		"COPY --chown=1 \\\r\n# from=base is copied\r\n --from=\"base\" /base /b\r\nRUN --mount=from=base,target=/a --mount=target=/b,from=base echo from=base\r\n"
	const want = "\ufeffARG B=base\r\nfrom --platform=$BUILDPLATFORM new:1 as one\n\nFROM base-2\r\nCOPY --from=one /a /a\r\n" +
		"COPY --chown=1 \\\r\n# from=base is copied\r\n --from=\"new:1\" /base /b\r\nRUN --mount=from=new:1,target=/a --mount=target=/b,from=new:1 echo from=base\r\n"
	if got := Replace(dockerfile, Options{}, map[string]string{"base:latest": "new:1"}); got != want {
		t.Errorf("got\n%q, want\n%q", got, want)
	}
}
