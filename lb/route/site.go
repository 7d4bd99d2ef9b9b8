package route

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// This file reads the labels under shoal.http that a public site needs. They produce the same middlewares as Traefik's
// labels.

// HeaderSetting is the Setting.Label that stands for all labels with api.HeaderLabelPrefix.
const HeaderSetting = api.HeaderLabelPrefix + "NAME"

const (
	hstsHeader  = "Strict-Transport-Security"
	defaultHSTS = 365 * 24 * time.Hour

	noClusterDomain = `the cluster has no domain, so the service gets no URL and "auto" is taken for a host name: ` +
		`run "shoal swarm update --domain apps.example.com", and deploy the service again`
)

func siteSettings() []Setting {
	const page = "the name or the target path of one of the service's configs"
	return []Setting{
		{
			api.CompressLabel, "true or false", "compress responses of 1 KB or more with zstd or gzip; streams are not delayed",
			func(v string, o *options) (err error) {
				if o.compress, err = parse.Bool(v); err != nil {
					err = fmt.Errorf("%q is neither true nor false: write %s=true", v, api.CompressLabel)
				}
				return err
			},
		},
		{
			api.RedirectFromLabel, "domains, such as www.example.com,example.net",
			"redirect these domains permanently to the first domain in shoal.http, with the same path; they get certificates, too",
			readRedirectFrom,
		},
		{
			api.HSTSLabel, "true, false or a duration, such as 24h",
			"tell browsers to use only HTTPS for the domain (Strict-Transport-Security) for this time; true means one year",
			readHSTS,
		},
		{
			HeaderSetting, "one line of text, as in shoal.http.header.X-Frame-Options=DENY",
			"set the response header NAME, in place of the tasks' header; an empty value removes the header",
			nil,
		},
		{
			api.RateLimitLabel, "requests per period, such as 100/1m or 10/s",
			"answer with status 429 if a client IP address sends more requests; each node counts separately for each entry of shoal.http",
			readRequestRate,
		},
		{api.ErrorPageLabel, page, "the HTML page that browsers get with the reverse proxy's statuses 502 to 504", nil},
		{api.MaintenancePageLabel, page, "the HTML page that browsers get in maintenance mode; {{message}} stands for the message", nil},
		{
			api.AutoDomainLabel, "a domain", "the domain for which auto stands in shoal.http; the managers set this label",
			func(v string, o *options) (err error) { o.autoDomain, err = readHost(v); return err },
		},
	}
}

func readRedirectFrom(v string, o *options) error {
	for _, entry := range splitList(v) {
		if strings.Contains(entry, "/") {
			return fmt.Errorf("%q is not a domain: write it without a scheme and a path, as in %s=www.example.com", entry, api.RedirectFromLabel)
		}
		host, err := readHost(entry)
		if err != nil {
			return err
		}
		if !slices.Contains(o.redirectFrom, host) {
			o.redirectFrom = append(o.redirectFrom, host)
		}
	}
	return nil
}

// redirects returns the routes that redirect to the first of a service's own routes.
func (o *options) redirects(own []*Route) (routes []*Route, err error) {
	if len(o.redirectFrom) == 0 || len(own) == 0 {
		return nil, nil
	}
	to := own[0].Addresses()[0]
	if strings.Contains(to, "*") {
		return nil, fmt.Errorf("the first entry of shoal.http is the wildcard %s, which is no target for a redirect: list a domain first", own[0].names[0])
	}
	redirect := Middleware{Name: api.RedirectFromLabel, RedirectRegex: &RedirectRegex{Regex: `^https?://[^/]*`, Replacement: to, Permanent: true}}
	for _, host := range o.redirectFrom {
		if slices.ContainsFunc(own, func(r *Route) bool { return r.Names(host) }) {
			return nil, fmt.Errorf("%s is in shoal.http, too: remove it from one of the two labels", host)
		}
		r, err := o.at(host)
		if err != nil {
			return nil, err
		}
		r.Plain, r.redirects = true, false // A client without TLS needs only one redirect.
		r.Health, r.Sticky = nil, nil
		r.Middleware = append(o.headerMiddleware(), redirect)
		routes = append(routes, r)
	}
	return routes, nil
}

func readHSTS(v string, o *options) error {
	age := defaultHSTS
	on, err := parse.Bool(v)
	if err != nil {
		if age, err = parse.Duration(v); err != nil || age < 0 {
			return fmt.Errorf("%q is not true, false or a duration: write %s=true", v, api.HSTSLabel)
		}
	} else if !on {
		return nil
	}
	if !o.route.Secure {
		return errors.New("browsers accept HSTS only over HTTPS: remove this label, or shoal.http.tls=off")
	}
	o.setHeader(hstsHeader, "max-age="+strconv.FormatInt(int64(age.Seconds()), 10))
	return nil
}

// framingHeaders decide how a client reads a response, so a label must not set them.
var framingHeaders = []string{"Connection", "Content-Encoding", "Content-Length", "Keep-Alive", "Trailer", "Transfer-Encoding", "Upgrade"}

func (o *options) readHeader(name, value string) error {
	value = strings.TrimSpace(value)
	canonical := http.CanonicalHeaderKey(name)
	_, isSet := o.headers[canonical]
	switch {
	case !httpguts.ValidHeaderFieldName(name):
		return fmt.Errorf("%q is not a valid name of a header: write a label such as %sX-Frame-Options=DENY", name, api.HeaderLabelPrefix)
	case slices.Contains(framingHeaders, canonical):
		return fmt.Errorf("the header %s describes how a response is sent, and cannot be set", canonical)
	case !httpguts.ValidHeaderFieldValue(value):
		return fmt.Errorf("%q has a line break or another control character: write the value in one line", value)
	case isSet:
		return fmt.Errorf("another label sets the header %s, too: remove one of them", canonical)
	}
	o.setHeader(canonical, value)
	return checkCharacters(value)
}

func (o *options) setHeader(name, value string) {
	if o.headers == nil {
		o.headers = map[string]string{}
	}
	o.headers[name] = value
}

func (o *options) headerMiddleware() []Middleware {
	if o.headers == nil {
		return nil
	}
	return []Middleware{{Name: HeaderSetting, Headers: &Headers{Response: o.headers}}}
}

func readRequestRate(v string, o *options) error {
	count, per, _ := strings.Cut(v, "/")
	if per = strings.TrimSpace(per); per == "s" || per == "m" || per == "h" {
		per = "1" + per
	}
	requests, countErr := strconv.ParseInt(strings.TrimSpace(count), 10, 32)
	period, periodErr := parse.Duration(per)
	if countErr != nil || periodErr != nil || requests <= 0 || period <= 0 {
		return fmt.Errorf("%q is not a number of requests per period: use a value such as %s=100/1m", v, api.RateLimitLabel)
	}
	// A browser loads the files of a page at once, so a client may use up the whole number immediately.
	o.rateLimit = &RateLimit{Average: requests, Burst: requests, Period: period}
	return nil
}
