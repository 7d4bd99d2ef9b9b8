package outside

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"

	"github.com/google/go-containerregistry/pkg/registry"
)

// Registry is an image registry that speaks plain HTTP. Clients can also push to it, such as stacks for oci://.
type Registry struct {
	server
	content http.Handler

	mu     sync.Mutex
	logins map[string]login // The key is a private repository.
	pushes int
}

type login struct{ user, password string }

// NewRegistry starts an empty registry at an address such as 127.0.0.1:0.
func NewRegistry(address string) (*Registry, error) {
	r := &Registry{
		content: registry.New(registry.Logger(log.New(io.Discard, "", 0))),
		logins:  map[string]login{},
	}
	if err := r.start(address, http.HandlerFunc(r.serve)); err != nil {
		return nil, err
	}
	return r, nil
}

// RequireLogin makes a repository private. A second call replaces the login, so that the first is no longer accepted.
func (r *Registry) RequireLogin(repository, user, password string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.logins[repository] = login{user, password}
}

// Push stores a new image under a name such as "team/web:v1", and returns its digest. No two calls make the same image,
// so a second call for a name moves the tag. Push also works while the registry is down. It panics if the name is invalid.
func (r *Registry) Push(name string, spec ImageSpec) (digest string) {
	r.mu.Lock()
	r.pushes++
	content := fmt.Sprintf("%s, push %d", name, r.pushes)
	r.mu.Unlock()

	repository, tag := splitImageName(name)
	blobs, manifests := spec.files(content)
	for _, b := range blobs {
		r.mustStore(http.MethodPost, "/v2/"+repository+"/blobs/uploads/?digest="+b.Digest, b)
	}
	for _, m := range manifests {
		r.mustStore(http.MethodPut, "/v2/"+repository+"/manifests/"+m.Digest, m)
	}
	top := manifests[len(manifests)-1]
	r.mustStore(http.MethodPut, "/v2/"+repository+"/manifests/"+tag, top)
	return top.Digest
}

// Delete removes the image with a name such as "web:v1" or "web@sha256:...". An image that is deleted by its tag can no
// longer be pulled by its digest either. Delete does nothing if there is no such image.
func (r *Registry) Delete(name string) {
	repository, tag := splitImageName(name)
	manifests := "/v2/" + repository + "/manifests/"
	digest := r.call(http.MethodHead, manifests+tag, file{}).Header().Get("Docker-Content-Digest")
	if digest != "" {
		r.call(http.MethodDelete, manifests+tag, file{})
		r.call(http.MethodDelete, manifests+digest, file{})
	}
}

// splitImageName returns the repository of an image, and its digest or tag.
func splitImageName(name string) (repository, tag string) {
	name, digest, hasDigest := strings.Cut(name, "@")
	repository, tag, hasTag := strings.Cut(name, ":")
	switch {
	case hasDigest:
		return repository, digest
	case hasTag:
		return repository, tag
	}
	return repository, "latest"
}

// call sends a request to the registry's content, without the network, faults and logins.
func (r *Registry) call(method, target string, body file) *httptest.ResponseRecorder {
	request := httptest.NewRequest(method, target, bytes.NewReader(body.data))
	request.Header.Set("Content-Type", body.MediaType)
	response := httptest.NewRecorder()
	r.content.ServeHTTP(response, request)
	return response
}

func (r *Registry) mustStore(method, target string, body file) {
	if response := r.call(method, target, body); response.Code != http.StatusCreated {
		panic(fmt.Sprintf("push to the registry: %s %s: %s", method, target, response.Body))
	}
}

func (r *Registry) serve(w http.ResponseWriter, request *http.Request) {
	if r.isAllowed(request) {
		r.content.ServeHTTP(w, request)
		return
	}
	w.Header().Set("WWW-Authenticate", `Basic realm="registry"`)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusUnauthorized)
	fmt.Fprintln(w, `{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}`)
}

var repositoryInPath = regexp.MustCompile(`^/v2/(.+)/(manifests|blobs|tags|referrers)/`)

func (r *Registry) isAllowed(request *http.Request) bool {
	user, password, hasLogin := request.BasicAuth()
	r.mu.Lock()
	defer r.mu.Unlock()
	if match := repositoryInPath.FindStringSubmatch(request.URL.Path); match != nil {
		required, isPrivate := r.logins[match[1]]
		return !isPrivate || required == login{user, password}
	}
	// A client checks its login with a request that names no repository.
	for _, known := range r.logins {
		if known == (login{user, password}) {
			return true
		}
	}
	return !hasLogin || len(r.logins) == 0
}
