package outside

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"regexp"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
)

// gitRoute is an endpoint of the git server. The first group of its pattern is the repository's name.
type gitRoute struct {
	pattern     *regexp.Regexp
	contentType string
	answer      func(r *repository, match []string, body []byte, out io.Writer) error
}

func (g *Git) handler() http.Handler {
	routes := []gitRoute{
		{regexp.MustCompile(`^GET /(.+)\.git/info/refs$`), "application/x-git-upload-pack-advertisement", (*repository).advertise},
		{regexp.MustCompile(`^POST /(.+)\.git/git-upload-pack$`), "application/x-git-upload-pack-result", (*repository).uploadPack},
		{regexp.MustCompile(`^POST /api/v1/repos/(.+)/statuses/(\w+)$`), "application/json", (*repository).addStatus},
		{regexp.MustCompile(`^GET /api/v1/repos/(.+)/commits/(\w+)/status$`), "application/json", (*repository).listStatuses},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return // The client has gone away.
		}
		for _, route := range routes {
			if match := route.pattern.FindStringSubmatch(request.Method + " " + request.URL.Path); match != nil {
				status, answer := g.answer(request, route, match, body)
				w.Header().Set("Content-Type", route.contentType)
				w.WriteHeader(status)
				_, _ = w.Write(answer) // Writing fails only if the client has gone away.
				return
			}
		}
		http.NotFound(w, request)
	})
}

// answer returns the whole response, so that a slow client does not hold the lock.
func (g *Git) answer(request *http.Request, route gitRoute, match []string, body []byte) (status int, answer []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r, ok := g.repositories[match[1]]
	if !ok {
		return http.StatusNotFound, nil
	}
	_, password, _ := request.BasicAuth()
	if r.token != "" && password != r.token && request.Header.Get("Authorization") != "Bearer "+r.token {
		return http.StatusUnauthorized, nil
	}
	var out bytes.Buffer
	if err := route.answer(r, match, body, &out); err != nil {
		return http.StatusBadRequest, []byte(err.Error())
	}
	return http.StatusOK, out.Bytes()
}

// advertise lists the refs.
func (r *repository) advertise(_ []string, _ []byte, out io.Writer) error {
	refs := packp.NewAdvRefs()
	refs.Prefix = [][]byte{[]byte("# service=git-upload-pack"), pktline.Flush}
	maps.Copy(refs.References, r.refs)
	err := errors.Join(refs.Capabilities.Add(capability.Shallow), refs.Capabilities.Add(capability.AllowReachableSHA1InWant))
	if head, ok := r.refs[defaultBranch]; ok {
		refs.Head = &head
		err = errors.Join(err, refs.Capabilities.Add(capability.SymRef, "HEAD:"+defaultBranch))
	}
	return errors.Join(err, refs.Encode(out))
}

// uploadPack sends the commits that a client wants. It assumes that the client has no objects yet, and treats any depth as 1.
func (r *repository) uploadPack(_ []string, body []byte, out io.Writer) error {
	request := packp.NewUploadRequest()
	if err := request.Decode(bytes.NewReader(body)); err != nil {
		return err
	}
	isShallow := !request.Depth.IsZero()
	objects := gitObjects{}
	for _, want := range request.Wants {
		if r.objects[want].kind != plumbing.CommitObject {
			return errors.New("upload-pack: not our ref " + want.String())
		}
		r.objects.collect(objects, want, !isShallow)
	}
	if isShallow {
		if err := (&packp.ShallowUpdate{Shallows: request.Wants}).Encode(out); err != nil {
			return err
		}
	}
	if err := pktline.NewEncoder(out).EncodeString("NAK\n"); err != nil {
		return err
	}
	return objects.writePack(out)
}

// addStatus records a commit status.
func (r *repository) addStatus(match []string, body []byte, out io.Writer) error {
	status := CommitStatus{Commit: match[2]}
	if err := json.Unmarshal(body, &status); err != nil {
		return err
	}
	r.statuses = append(r.statuses, status)
	return json.NewEncoder(out).Encode(status)
}

// listStatuses returns all statuses of a commit on each page.
func (r *repository) listStatuses(match []string, _ []byte, out io.Writer) error {
	var list []map[string]any
	for i, s := range r.statuses {
		if s.Commit == match[2] {
			list = append(list, map[string]any{"id": i + 1, "context": s.Context, "status": s.State})
		}
	}
	return json.NewEncoder(out).Encode(map[string]any{"statuses": list})
}
