package route

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// definition is a middleware as it is defined by a service's labels.
type definition struct {
	label string
	list  []Middleware
	// For a chain middleware, chain holds the names of the middlewares that the chain contains. It is used
	// instead of the list field.
	chain  []string
	broken string // why no route may use this middleware; "" if the middleware is valid
}

// kind is a type of middleware.
type kind struct {
	read func(r *reader) []Middleware
	// protects is set if the middleware restricts access. None of its settings may then be ignored.
	protects bool
}

func kinds() map[string]kind {
	return map[string]kind{
		"addprefix":        {read: readAddPrefix},
		"stripprefix":      {read: readStripPrefix},
		"stripprefixregex": {read: readStripRegex},
		"replacepath":      {read: readReplacePath},
		"replacepathregex": {read: readReplaceRegex},
		"redirectscheme":   {read: readRedirectScheme},
		"redirectregex":    {read: readRedirectRegex},
		"headers":          {read: readHeaders},
		"compress":         {read: readCompress},
		"buffering":        {read: readBuffering},
		"contenttype":      {read: readContentType},
		"basicauth":        {readBasicAuth, true},
		"forwardauth":      {readForwardAuth, true},
		"ratelimit":        {readRateLimit, true},
		"ipallowlist":      {readAllow, true},
		"ipwhitelist":      {readAllow, true},

		"encodedcharacters": {readEncoded, true},
		// These middlewares are not supported, but they are ignored because services work without them.
		"retry": {
			read: ignoreUnsupportedMiddleware,
		}, "errors": {read: ignoreUnsupportedMiddleware}, "circuitbreaker": {read: ignoreUnsupportedMiddleware}, "grpcweb": {read: ignoreUnsupportedMiddleware},
		// This middleware can be ignored because the proxy never asks clients for a certificate, and tasks
		// never see certificate headers that a client has forged.
		"passtlsclientcert": {read: ignoreUnsupportedMiddleware},
	}
}

// unsupported returns the error message for an unknown or unsupported middleware type that cannot be safely
// ignored. The message suggests an alternative.
func unsupported(name string) string {
	switch name {
	case "digestauth":
		return "digestauth is not supported: use basicauth, which is equally secure over HTTPS"
	case "inflightreq":
		return "inflightreq is not supported: use ratelimit"
	case "plugin", "tap":
		return name + " is not supported: remove it from the router's middlewares"
	}
	names := slices.Sorted(maps.Keys(kinds()))
	if near := nearest.Word(name, names); near != "" {
		return "there is no middleware " + name + "; did you mean " + near + "?"
	}
	return "there is no middleware " + name + "; the known middleware types are " + strings.Join(names, ", ")
}

// readMiddleware parses the labels under traefik.http.middlewares.NAME. It returns only the problems that do
// not prevent routes from using the middleware.
func readMiddleware(name string, labels section) (*definition, []Problem) {
	types := map[string]bool{}
	for key := range labels {
		top, _, _ := strings.Cut(key, ".")
		types[top] = true
	}
	sorted := slices.Sorted(maps.Keys(types))
	d := &definition{label: labels[firstKey(labels)].name}
	if len(sorted) > 1 {
		d.broken = "middleware " + name + " has several types, " + strings.Join(sorted, " and ") + ": define a separately named middleware for each type"
		return d, nil
	}
	r := read(labels.under(sorted[0]))
	k, ok := kinds()[sorted[0]]
	switch {
	case ok:
		d.list = k.read(r)
	case sorted[0] == "chain":
		k.protects = true // A chain counts as restricting access, because any of its middlewares may do so.
		d.chain = r.list("middlewares")
		if len(d.chain) == 0 {
			r.fail("middlewares", "the chain lists no middlewares: list their names, separated by commas")
		}
	default:
		d.broken = unsupported(sorted[0])
		return d, nil
	}
	for i := range d.list {
		d.list[i].Name = name
	}
	var notes []Problem
	for _, p := range r.finish(k.protects) {
		if p.Ignored {
			notes = append(notes, p)
		} else { // Keep the last error, because a misspelled label name is often the reason why another setting is missing.
			d.label, d.broken = p.Label, p.Text
		}
	}
	return d, notes
}

func ignoreUnsupportedMiddleware(r *reader) []Middleware {
	for key := range r.section {
		r.skip(key)
	}
	r.note(firstKey(r.section), "this middleware is not supported and is ignored")
	return nil
}

func readBasicAuth(r *reader) []Middleware {
	users, err := readUsers(r.text("users"))
	if r.has("usersfile") {
		r.skip("usersfile")
		r.fail("usersfile", "user files are not read: put the file's lines into the label basicauth.users, separated by commas")
	} else if err != nil {
		r.fail("users", "%v", err)
	}
	return []Middleware{{BasicAuth: &BasicAuth{
		Users: users, Realm: r.text("realm"), HeaderField: r.text("headerfield"), Remove: r.flag("removeheader"),
	}}}
}

func readAllow(r *reader) []Middleware {
	ranges, err := api.ParseSubnets(r.text("sourcerange"))
	if err != nil {
		r.fail("sourcerange", "%v", err)
	}
	status := 0
	if v := r.text("rejectstatuscode"); v != "" {
		if status, err = strconv.Atoi(v); err != nil || status < 200 || http.StatusText(status) == "" {
			status = 0
			r.note("rejectstatuscode", "%q is not a valid HTTP status, so refused clients get 403: use a status such as 404", v)
		}
	}
	return []Middleware{{AllowFrom: &AllowFrom{Ranges: ranges, By: ClientKey{Depth: readDepth(r, "ipstrategy")}, Status: status}}}
}

// readDepth parses the ipstrategy settings, which select the client's IP address from X-Forwarded-For. It
// rejects them as unsupported and always returns 0.
func readDepth(r *reader, prefix string) int {
	r.skip(prefix)
	for _, key := range []string{".depth", ".excludedips"} {
		if r.has(prefix + key) {
			r.skip(prefix + key)
			r.fail(prefix+key, "this setting is not supported: clients can put any IP address into X-Forwarded-For, so the IP "+
				"address that they connect from is used; remove the label")
		}
	}
	return 0
}

func readRateLimit(r *reader) []Middleware {
	const by = "sourcecriterion."
	l := &RateLimit{
		Average: r.number("average", 0), Burst: r.number("burst", 1), Period: r.duration("period", time.Second),
		By: ClientKey{Depth: readDepth(r, by+"ipstrategy"), Header: r.text(by + "requestheadername")},
	}
	r.skip(by + "ipstrategy.ipv6subnet")
	if r.flag(by + "requesthost") {
		l.By.Header = "Host"
	}
	if l.Average < 0 || l.Burst < 0 || l.Period <= 0 {
		r.fail("average", "average, burst and period cannot be negative: write average=100 for 100 requests per second")
	}
	if l.Average == 0 {
		r.note("average", "the average number of requests per second is not set, so there is no rate limit")
		return nil
	}
	l.Burst = max(l.Burst, 1)
	return []Middleware{{RateLimit: l}}
}

func readCompress(r *reader) []Middleware {
	if strings.EqualFold(r.text(""), "false") {
		return nil
	}
	r.skip("encodings", "defaultencoding")
	return []Middleware{{Compress: &Compress{
		Except: r.list("excludedcontenttypes"), Only: r.list("includedcontenttypes"), MinBytes: int(r.number("minresponsebodybytes", 0)),
	}}}
}

// readEncoded parses the encodedcharacters middleware. Each percent-encoded character that the middleware
// does not explicitly allow is refused in request paths.
func readEncoded(r *reader) []Middleware {
	var refused []string
	for _, c := range [][2]string{
		{"slash", "%2F"}, {"backslash", "%5C"}, {"nullcharacter", "%00"}, {"semicolon", "%3B"}, {"percent", "%25"}, {"questionmark", "%3F"}, {"hash", "%23"},
	} {
		if !r.flag("allowencoded" + c[0]) {
			refused = append(refused, c[1])
		}
	}
	return []Middleware{{RefuseEscapes: refused}}
}

// readContentType parses the contenttype middleware, which is enabled unless autodetect is explicitly set to false.
func readContentType(r *reader) []Middleware {
	if on := r.flag("autodetect"); !on && r.has("autodetect") {
		return nil
	}
	return []Middleware{{DetectType: true}}
}

func readBuffering(r *reader) []Middleware {
	n := r.number("maxrequestbodybytes", 0)
	if n < 0 {
		r.fail("maxrequestbodybytes", "%d is not a valid size: use a number of bytes, such as 10000000", n)
	}
	r.skip("memrequestbodybytes", "memresponsebodybytes", "maxresponsebodybytes")
	if r.has("retryexpression") {
		r.skip("retryexpression")
		r.note("retryexpression", "this setting is ignored: a request is retried only if the task certainly did not process it")
	}
	if n == 0 {
		return nil
	}
	return []Middleware{{MaxBody: n}}
}

func (r *reader) regexp(key string) string {
	v := r.text(key)
	if _, err := readRegexp(v); err != nil {
		r.fail(key, "%v", err)
	} else if v == "" {
		r.fail(key, "the value is empty: provide a regular expression")
	}
	return v
}
