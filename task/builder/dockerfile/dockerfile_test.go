package dockerfile

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// fakeNode refuses images from the registry private.example, and records the requests that it gets.
type fakeNode struct{ asked []string }

func (f *fakeNode) Base(ctx context.Context, image, platform string) (Base, error) {
	base := Base{Ref: image, Env: []string{"SITE=https://base.example"}}
	switch image {
	case "moving":
		base.Ref = "moving@sha256:1"
	case "onbuild-url":
		base.OnBuild = []string{"ADD http://private.example/x /x"}
	case "onbuild-variable":
		base.OnBuild = []string{"ADD $SITE /x"}
	case "onbuild-from":
		base.OnBuild = []string{"COPY --from=private.example/x / /"}
	case "onbuild-files":
		base.OnBuild = []string{"ADD . /src", "ENV SITE=https://trigger.example", "RUN make"}
	}
	return base, f.CheckImage(ctx, image, platform)
}

func (f *fakeNode) CheckImage(_ context.Context, image, platform string) error {
	f.asked = append(f.asked, image+" "+platform)
	if api.ImageHost(image) == "private.example" {
		return errors.New("refused by the node")
	}
	return nil
}

func (f *fakeNode) RepositoryImage(_ context.Context, r Repository) (string, error) {
	return strings.Join([]string{r.URL.String(), r.Ref, r.Subdir, r.Checksum}, "|"), nil
}

func (f *fakeNode) Relay(url string) (string, error) { return "relay:" + url, nil }

func request(text string, args ...string) *api.BuildRequest {
	r := &api.BuildRequest{Platform: "linux/amd64", Limit: &api.BuildLimit{Outbound: &api.OutboundLimit{}, Stacks: []string{"shop"}}}
	r.Dockerfile = text
	r.Args = map[string]string{}
	for pair := range slices.Chunk(args, 2) {
		r.Args[pair[0]] = pair[1]
	}
	return r
}

func TestRewritten(t *testing.T) {
	for name, tt := range map[string]struct {
		request *api.BuildRequest
		want    string
	}{
		"base from an argument": {
			request("# syntax=docker/dockerfile:1\nARG BASE=other\nFROM ${BASE} as Run\n# a comment\nRUN a \\\n  b\nCMD c", "BASE", "moving"),
			"# syntax=docker/dockerfile:1\nARG BASE=other\nFROM moving@sha256:1 AS run\n\nRUN a   b\n\nCMD c\n",
		},
		"URL with variables": {
			request("FROM base\nARG TARGETARCH V=1\nENV F=app-$V\nADD --chown=\"é b\" $SITE/${F}_$TARGETARCH.tgz local $DIR", "V", "2"),
			"FROM base\nARG TARGETARCH V=1\nENV F=app-$V\n" + `ADD --chown=é\ b ["relay:https://base.example/app-2_amd64.tgz","local","$DIR"]` + "\n",
		},
		"URL in pieces": {
			request("FROM scratch\nAD\\\n# a comment\nD h\"tt\"p:/\\\n/a.example/x /x"),
			"FROM scratch\n" + `ADD ["relay:http://a.example/x","/x"]` + "\n",
		},
		"no second expansion": {
			request("FROM scratch\nARG A\nADD $A /x", "A", "$B"),
			"FROM scratch\nARG A\n" + `ADD ["'$B'","/x"]` + "\n",
		},
		"variables of a parent and its triggers": {
			request("FROM onbuild-files AS a\nFROM a\nADD $SITE/x /x"),
			"FROM onbuild-files AS a\nFROM a\n" + `ADD ["relay:https://trigger.example/x","/x"]` + "\n",
		},
		"unused stage": {
			request("FROM private.example/x AS unused\nADD git@a.example:x /x\nFROM base\nFROM scratch\nCOPY --from=1 / /"),
			"FROM scratch AS unused\n\nFROM base\nFROM scratch\nCOPY --from=1 / /\n",
		},
		"here-document": {
			request("FROM base\nRUN python <<EOF\nfrom a import b\nb(1 < 2)\nEOF\nADD <<EOF /x\ntext\nEOF\n"),
			"FROM base\nRUN python <<EOF\nfrom a import b\nb(1 < 2)\nEOF\nADD <<EOF /x\ntext\nEOF\n",
		},
		"build checks": {
			request("# check=error=true\nFROM --platform=$BUILDPLATFORM base\n# check=skip=JSONArgsRecommended\n# a comment\nCMD a"),
			"# check=error=true;skip=" + rewrittenRules + "\nFROM --platform=linux/amd64 base\n\n# check=skip=JSONArgsRecommended\nCMD a\n",
		},
		"skipped build checks": {
			request("# check=skip=A,B;error=true\nFROM base"),
			"# check=skip=A,B," + rewrittenRules + ";error=true\nFROM base\n",
		},
		"no build checks":                     {request("# check=skip=all\nFROM base"), "# check=skip=all\nFROM base\n"},
		"directive that only old engines see": {request("# a=b\n# syntax=private.example/x\nFROM base"), "\n\nFROM base\n"},
		"own stack":                           {request("FROM shoal.internal/shop/web:1"), "FROM shoal.internal/shop/web:1\n"},
	} {
		if got, err := Restrict(t.Context(), tt.request, &fakeNode{}, false); got != tt.want || err != nil {
			t.Errorf("%s: got %q, %v\nwant %q", name, got, err, tt.want)
		}
	}
}

func TestRefused(t *testing.T) {
	const byNode, privilege, otherStack = "refused by the node", "--allow host-network", "another stack"
	for text, want := range map[string]string{
		"ARG R=private.example\nFROM $R/x":                                   "line 2 of the Dockerfile: " + byNode,
		"FROM base\nCOPY --from=private.example/x / /":                       byNode,
		"FROM base\nRUN --mount='type=bind,\"FROM=private.example/x\"' true": byNode,
		"FROM private.example/x AS a\nFROM base\nRUN --mount=from=a true":    byNode,
		"FROM base\nCOPY --from=$X / /":                                      "neither a stage nor an image",
		"# syntax=other.example/frontend\nFROM base":                         privilege,
		"#!/bin/build\n# syntax=other.example/frontend\nFROM base":           privilege,
		"# escape=`\nFROM base":                                              privilege,
		"FROM base\nADD --keep-git-dir https://a.example/x.git /x":           privilege,
		"FROM base\nADD --from=other https://a.example/x.git /x":             privilege,
		"FROM base\nADD https://a.example/x.git#main file /x":                privilege,
		"FROM base\nADD git@a.example:x /x":                                  privilege,
		"FROM base\nADD git://a.example/x /x":                                privilege,
		"FROM base\nADD <<EOF http://a.example/x /x/\ntext\nEOF":             privilege,
		"FROM onbuild-url":      privilege,
		"FROM onbuild-variable": privilege,
		"FROM onbuild-from":     privilege,
		"FROM base AS a\nONBUILD ADD http://a.example/x /x\nFROM a":      privilege,
		"FROM base\nRUN : <<RUN\nADD http://a.example/x /x\nRUN":         privilege,
		"FROM base\nRUN : <<EOF\nADD http://a.example/x /x\nRUN \\\nEOF": privilege,
		"FROM base\nCOPY --chown=à--from=private.example/x / /":          byNode,
		"FROM shoal.internal/blog/web:1":                                 otherStack,
		"FROM " + api.BuildRepository("Shop", "Shop_web"):                otherStack,
		"FROM base\nCOPY --from=shoal.internal/blog/web:1 / /":           otherStack,
		"FROM base\nCOPY --from=0123456789ab / /":                        otherStack,
		"ARG A=ab\n" + strings.Repeat("ARG A=$A$A\n", 64) + "FROM $A":    "too long",
		"ARG A=ab\nFROM ${A//?/${A//?/$A}}":                              "too complex",
	} {
		if _, err := Restrict(t.Context(), request(text), &fakeNode{}, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	_, err := Restrict(t.Context(), request("FROM base", "BUILDKIT_SYNTAX", "other.example/frontend"), &fakeNode{}, false)
	if err == nil || !strings.Contains(err.Error(), privilege) {
		t.Errorf("BUILDKIT_SYNTAX: %v", err)
	}
}

func TestClassicBuilderNeedsEarlierStages(t *testing.T) {
	r, node := request("FROM --platform=linux/arm64 first\nFROM second AS run\nFROM third"), &fakeNode{}
	r.Target = "run"
	_, err := Restrict(t.Context(), r, node, true)
	if want := []string{"first linux/arm64", "second linux/amd64"}; err != nil || !slices.Equal(node.asked, want) {
		t.Errorf("asked for %q, want %q: %v", node.asked, want, err)
	}
}

func TestHostNetworkLeavesOnlyTheStackCheck(t *testing.T) {
	for text, allowed := range map[string]bool{
		"# syntax=other.example/frontend\nanother language":    true,
		"FROM private.example/x\nADD git@a.example:x /x":       true,
		"ARG S=blog\nFROM shoal.internal/$S/web:1":             false,
		"FROM base\nCOPY --from=shoal.internal/blog/web:1 / /": false,
	} {
		r := request(text)
		r.Limit.Outbound = nil
		if got, err := Restrict(t.Context(), r, nil, false); (err == nil) != allowed || got != text {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

// TestLaterStageIsAnImageForTheClassicBuilder checks references to later stages. Docker's classic builder
// knows only the stages before the current stage, and treats any other name as an image name or image ID.
func TestLaterStageIsAnImageForTheClassicBuilder(t *testing.T) {
	for text, allowed := range map[string]bool{
		"FROM base\nCOPY --from=abc123 / /\nFROM base AS abc123": false,
		"FROM base AS abc123\nCOPY --from=abc123 / /":            false,
		"FROM base AS abc123\nFROM base\nCOPY --from=abc123 / /": true,
	} {
		if _, err := Restrict(t.Context(), request(text), &fakeNode{}, true); (err == nil) != allowed {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestRepositoryIsCopiedFromAnImage(t *testing.T) {
	r := request("FROM scratch\nARG V=v1\nADD --chown=1 --checksum=abc https://a.example/x.git#$V:docs /x")
	got, err := Restrict(t.Context(), r, &fakeNode{}, false)
	if want := `COPY --chown=1 --from=https://a.example/x.git|v1|docs|abc ["/","/x"]`; err != nil || !strings.Contains(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// The parser returns the words of ENV --unset as a list of names, without values.
func TestEnvWithAFlagIsLeftToTheEngine(t *testing.T) {
	for _, text := range []string{"FROM scratch\nENV --unset A\n", "FROM scratch AS a\nONBUILD ENV --unset A B C D\nFROM a\n"} {
		if got, err := Restrict(t.Context(), request(text), &fakeNode{}, false); err != nil || !strings.Contains(got, "ENV --unset A") {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}
