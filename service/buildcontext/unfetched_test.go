package buildcontext_test

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/buildcontext"
	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

func TestCheckFetched(t *testing.T) {
	c := &buildcontext.Context{Dir: t.TempDir(), Files: []api.BuildFile{
		{Path: "link", Mode: fs.ModeSymlink, Link: "/missing"},
		{Path: "web/theme", Mode: fs.ModeSymlink, Link: placeholder.Target(placeholder.Submodule)},
	}}
	for instruction, uses := range map[string]bool{
		"COPY . /site":                        true,
		"add ./web /site":                     true,
		`COPY ["a", "web/theme/css", "/"]`:    true,
		"COPY w*/the?e /site":                 true,
		"COPY web/$PART /site":                true,
		"RUN --mount=target=/src make":        true,
		"RUN --mount=src=web,target=/s make":  true,
		"COPY link web":                       false,
		"COPY web/app api/$PART /site/":       false,
		"COPY --from=build . /site":           false,
		"RUN --mount=type=cache,target=/c ls": false,
		"RUN --mount=from=a,target=/s ls":     false,
		"RUN --network=none ls":               false,
	} {
		dockerfile := "FROM base\n" + instruction + "\n"
		if err := c.CheckFetched(dockerfile, nil); (err != nil) != uses {
			t.Errorf("%s: got %v", instruction, err)
		}
		if err := c.CheckFetched(dockerfile, []string{filepath.Join(c.Dir, "web", "theme")}); err != nil {
			t.Errorf("%s, tolerated: %v", instruction, err)
		}
	}
	if c.CheckFetched("", nil) == nil {
		t.Error("an additional context with a placeholder is accepted")
	}
}
