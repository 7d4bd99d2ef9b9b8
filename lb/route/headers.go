package route

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

func readHeaders(r *reader) []Middleware {
	h := &Headers{Request: r.headers("customrequestheaders"), Response: map[string]string{}}
	set := func(name, value string) {
		if value != "" {
			h.Response[name] = value
		}
	}
	development := r.flag("isdevelopment")
	if sts := readSTS(r); !development {
		set("Strict-Transport-Security", sts)
	}
	if r.flag("framedeny") {
		set("X-Frame-Options", "DENY")
	}
	set("X-Frame-Options", r.text("customframeoptionsvalue"))
	if r.flag("contenttypenosniff") {
		set("X-Content-Type-Options", "nosniff")
	}
	if r.flag("browserxssfilter") {
		set("X-XSS-Protection", "1; mode=block")
	}
	for key, name := range map[string]string{
		"custombrowserxssvalue":           "X-XSS-Protection",
		"contentsecuritypolicy":           "Content-Security-Policy",
		"contentsecuritypolicyreportonly": "Content-Security-Policy-Report-Only",
		"referrerpolicy":                  "Referrer-Policy",
		"permissionspolicy":               "Permissions-Policy",
		"featurepolicy":                   "Feature-Policy",
	} {
		set(name, r.text(key))
	}
	for name, value := range r.headers("customresponseheaders") {
		h.Response[name] = value // Keep empty values too, because an empty value removes the header.
	}
	h.CORS = readCORS(r)
	h.ForceSTS = r.flag("forcestsheader")
	r.skip("sslproxyheaders", "hostsproxyheaders", "publickey", "addvaryheader")
	for key := range r.under("sslproxyheaders") {
		r.skip("sslproxyheaders." + key)
	}
	if r.has("allowedhosts") {
		r.skip("allowedhosts")
		r.fail("allowedhosts", "this setting is not supported: list the hosts in the router's rule, as in Host(`app.example.com`)")
	}
	for _, key := range []string{"sslhost", "sslforcehost"} {
		if r.has(key) {
			r.skip(key)
			r.note(key, "this setting is not supported: use the middleware redirectregex")
		}
	}

	var all []Middleware
	temporary := r.flag("ssltemporaryredirect")
	if r.flag("sslredirect") && !development || temporary && !development {
		all = append(all, Middleware{RedirectScheme: &RedirectScheme{Scheme: "https", Permanent: !temporary}})
	}
	if len(h.Request)+len(h.Response) > 0 || h.CORS != nil {
		all = append(all, Middleware{Headers: h})
	}
	return all
}

// headers reads a set of HTTP headers, each of which is defined by its own label below key.
func (r *reader) headers(key string) map[string]string {
	headers := map[string]string{}
	for name := range r.under(key) {
		if name == "" {
			continue
		}
		value := r.text(key + "." + name)
		if !httpguts.ValidHeaderFieldName(name) {
			r.note(key+"."+name, "%q is not a valid header name and is ignored: use letters, digits and dashes", name)
			continue
		}
		headers[http.CanonicalHeaderKey(name)] = value
	}
	return headers
}

func readSTS(r *reader) string {
	seconds := r.number("stsseconds", 0)
	subdomains, preload := r.flag("stsincludesubdomains"), r.flag("stspreload")
	if seconds <= 0 {
		return ""
	}
	value := "max-age=" + strconv.FormatInt(seconds, 10)
	if subdomains {
		value += "; includeSubDomains"
	}
	if preload {
		value += "; preload"
	}
	return value
}

func readCORS(r *reader) *CORS {
	const prefix = "accesscontrol"
	c := &CORS{
		Origins:       r.list(prefix + "alloworiginlist"),
		OriginRegexes: r.list(prefix + "alloworiginlistregex"),
		Methods:       r.list(prefix + "allowmethods"),
		Headers:       r.list(prefix + "allowheaders"),
		Expose:        r.list(prefix + "exposeheaders"),
		Credentials:   r.flag(prefix + "allowcredentials"),
		MaxAge:        time.Duration(r.number(prefix+"maxage", 0)) * time.Second,
	}
	if old := r.text(prefix + "alloworigin"); old != "" { // This setting existed until Traefik 2.2.
		c.Origins = append(c.Origins, old)
	}
	for _, re := range c.OriginRegexes {
		if _, err := readRegexp(re); err != nil {
			r.fail(prefix+"alloworiginlistregex", "%v", err)
		}
	}
	for key, l := range r.section {
		if strings.HasPrefix(key, prefix) && l.value != "" {
			return c
		}
	}
	return nil
}
