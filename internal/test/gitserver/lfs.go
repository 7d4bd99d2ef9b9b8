package gitserver

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
)

// AddLFS stores content on the Git LFS server, and returns the pointer file for it.
func (r *Repository) AddLFS(content string) string {
	oid := fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	r.lfs.Store(oid, content)
	return fmt.Sprintf("version https://git-lfs.github.com/spec/v1\noid sha256:%s\nsize %d\n", oid, len(content))
}

// serveLFS answers requests to the batch API of Git LFS, and the downloads that follow them.
func (r *Repository) serveLFS(w http.ResponseWriter, q *http.Request) {
	if content, ok := r.lfs.Load(path.Base(q.URL.Path)); ok {
		_, _ = io.WriteString(w, content.(string))
		return
	}
	var asked struct{ Objects []struct{ OID string } }
	if q.Header.Get("Accept") != "application/vnd.git-lfs+json" || json.NewDecoder(q.Body).Decode(&asked) != nil {
		w.WriteHeader(http.StatusNotAcceptable)
		return
	}
	var answers []map[string]any
	for _, o := range asked.Objects {
		answer := map[string]any{"oid": o.OID}
		if _, ok := r.lfs.Load(o.OID); ok {
			download := map[string]any{"href": "http://" + q.Host + path.Dir(q.URL.Path) + "/" + o.OID}
			if ticket := q.Header.Get("Authorization"); ticket == "Bearer "+Token { // A client of SSH has no credentials for HTTP.
				download["header"] = map[string]string{"Authorization": ticket}
			}
			answer["actions"] = map[string]any{"download": download}
		} else {
			answer["error"] = map[string]int{"code": http.StatusNotFound}
		}
		answers = append(answers, answer)
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"objects": answers})
}

// authenticateLFS answers the SSH command git-lfs-authenticate.
func (r *Repository) authenticateLFS(out io.Writer) {
	_ = json.NewEncoder(out).Encode(map[string]any{"href": r.LFSURL, "header": map[string]string{"Authorization": "Bearer " + Token}})
}
