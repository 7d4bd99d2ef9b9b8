package router

import (
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"
)

// A page names the scripts and styles of its own version, often with a hash in their names. During an update, the request
// for such an asset may reach a task of the other version, or come after the last task of the page's version has left.

// assetTime is how long after a page a browser is expected to ask for the page's assets. The proxy acknowledges the removal
// of a version's last task only then, and other changes of the node's routing wait that long, too.
const assetTime = 1500 * time.Millisecond

// errOtherVersion means that a task does not have what was requested, and that a task of another version may have it.
var errOtherVersion = errors.New("the task's version does not have this URL")

// isSafeToRepeat reports whether a request only reads, so that two tasks may get it.
func (x *exchange) isSafeToRepeat() bool {
	return (x.r.Method == http.MethodGet || x.r.Method == http.MethodHead) && x.r.ContentLength == 0 && x.upgrade == ""
}

// isForAsset reports whether a request is for a static file. For a page or an API call, status 404 is a final answer.
func (x *exchange) isForAsset() bool {
	if !x.isSafeToRepeat() {
		return false
	}
	// Browsers send this header only over HTTPS. Its value is "empty" for everything that a script fetches.
	if destination := first(x.r.Header["Sec-Fetch-Dest"]); destination != "" && destination != "empty" {
		return slices.Contains(assetDestinations, destination)
	}
	return slices.Contains(assetExtensions, strings.ToLower(path.Ext(x.r.URL.Path)))
}

var (
	assetDestinations = []string{
		"script", "style", "image", "font", "json", "manifest", "worker", "sharedworker", "audioworklet", "paintworklet",
		"audio", "video", "track",
	}
	assetExtensions = []string{
		".js", ".mjs", ".css", ".map", ".wasm", ".webmanifest", ".woff", ".woff2", ".ttf", ".otf", ".eot",
		".png", ".jpg", ".jpeg", ".gif", ".svg", ".webp", ".avif", ".ico", ".mp3", ".mp4", ".ogg", ".webm", ".vtt",
	}
)

// isForOpenPage reports whether a browser loads something for a page that it shows, as opposed to a new page.
func (x *exchange) isForOpenPage() bool {
	isFromPage := x.referer != "" || len(x.r.Header["Sec-Fetch-Dest"]) > 0
	return x.isSafeToRepeat() && isFromPage && !acceptsHTML(x.r)
}

func acceptsHTML(r *http.Request) bool {
	return strings.Contains(first(r.Header["Accept"]), "text/html")
}

func isHTML(resp *http.Response) bool {
	return strings.HasPrefix(first(resp.Header["Content-Type"]), "text/html")
}

// isMissing reports whether a response says that the task does not have a URL. Servers of single-page applications answer
// every unknown path with their page.
func isMissing(r *http.Request, resp *http.Response) bool {
	wanted := first(r.Header["Sec-Fetch-Dest"])
	isPageInstead := resp.StatusCode == http.StatusOK && (wanted == "script" || wanted == "style") && isHTML(resp)
	return resp.StatusCode == http.StatusNotFound || isPageInstead
}

// triesOtherVersion looks at a task's response, and reports whether another version should answer instead.
func (x *exchange) triesOtherVersion(resp *http.Response) bool {
	if x.otherVersion != nil && isMissing(x.r, resp) {
		return true
	}
	x.members.notePage(x.backend, resp)
	return false
}

// otherVersion returns a task of another version than b, or nil.
func (m *members) otherVersion(b *backend) *backend {
	if m.isMixed {
		candidates := m.all
		if c := m.canary; c != nil && (c.Header != "" || c.Cookie != "" || c.Share == 0) {
			candidates = m.stable.all // Such a canary is not public.
		}
		others := slices.DeleteFunc(slices.Clone(candidates), func(other *backend) bool { return other.version == b.version })
		if best, _ := leastBusy(others, nil); best != nil {
			return best
		}
	}
	if former := m.formerTask(); former != b {
		return former
	}
	return nil
}

// formerTask returns the last task of the previous version while it still serves assets, or nil.
func (m *members) formerTask() *backend {
	if m.former == nil || m.former.gone.Load() {
		return nil
	}
	return m.former
}

// version identifies the tasks that have the same files.
type version struct {
	revision uint64
	isCanary bool
}

// setVersions completes a new snapshot of a pool. revision is the service's current revision, or 0 if it is unknown. left
// has the tasks that the previous snapshot had, and the new one has not.
func (m *members) setVersions(was *members, revision uint64, left []*backend) {
	isOutdated := func(b *backend) bool { return revision != 0 && !b.version.isCanary && b.version.revision != revision }
	m.revision, m.hasOutdated = revision, slices.ContainsFunc(m.all, isOutdated)
	m.former = was.formerTask()
	if i := slices.IndexFunc(left, isOutdated); i >= 0 && !m.hasOutdated {
		m.former = left[i]
		m.former.staysUntil = time.Unix(0, m.former.lastPage.Load()).Add(assetTime)
	}
	m.isMixed = slices.ContainsFunc(m.all, func(b *backend) bool { return b.version != m.all[0].version })
}

// notePage records the time of a page that a task has served, unless its version is about to replace another one.
func (m *members) notePage(b *backend, resp *http.Response) {
	isReplacing := m.hasOutdated && b.version.revision == m.revision
	if resp.StatusCode < http.StatusMultipleChoices && !isReplacing && isHTML(resp) {
		b.lastPage.Store(time.Now().UnixNano())
	}
}

// awaitAssets waits until browsers have had the time to load the assets of the last page of a removed task's version.
func (b *backend) awaitAssets() {
	time.Sleep(min(time.Until(b.staysUntil), assetTime)) // The limit matters if the clock was set back.
}
