package router

import (
	"net/http"
	"slices"
	"strings"
)

// A compressed response has other bytes than the task's, so it needs another strong ETag. A weak ETag would never satisfy
// If-Match. So the proxy adds a suffix to the ETag, and removes the suffix from the conditions of requests.

// etagMark begins the suffix. The name of the encoding alone would not do, because Apache and Caddy add that themselves.
const etagMark = "-shoal-"

var etagSuffixes = strings.NewReplacer(etagMark+gzipEncoding.name, "", etagMark+zstdEncoding.name, "")

// etag returns the ETag of a response after its compression. A weak ETag is valid for all encodings.
func (e *encoding) etag(original string) string {
	if strings.HasPrefix(original, "W/") {
		return original
	}
	if open, isQuoted := strings.CutSuffix(original, `"`); isQuoted {
		return open + etagMark + e.name + `"`
	}
	return original + etagMark + e.name
}

// restoreETags gives the conditions of a request the ETags that the task knows. The header "If" is WebDAV's. If-Range keeps
// its suffix, because a range of the original bytes cannot continue a compressed download.
func restoreETags(request http.Header) {
	for _, name := range []string{"If-Match", "If-None-Match", "If"} {
		if !anyContains(request[name], etagMark) {
			continue
		}
		values := slices.Clone(request[name])
		for i, value := range values {
			values[i] = etagSuffixes.Replace(value)
		}
		request[name] = values
	}
}

// confirmCachedETag gives a response with status 304 the ETag under which the client has cached the content.
func confirmCachedETag(response http.Header, cached []string) {
	original := response.Get("Etag")
	for _, format := range []*encoding{gzipEncoding, zstdEncoding} {
		if tag := format.etag(original); original != "" && anyContains(cached, tag) {
			response.Set("Etag", tag)
			return
		}
	}
}

func anyContains(values []string, part string) bool {
	return slices.ContainsFunc(values, func(value string) bool { return strings.Contains(value, part) })
}
