package route

import (
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// matcher returns the function that tests a request against a rule. The rule must have been built by
// newMatcher and join.
func (r *rule) matcher() matcher {
	switch r.op {
	case not:
		m := r.kids[0].matcher()
		return func(q *http.Request) bool { return !m(q) }
	case and, or:
		kids := make([]matcher, len(r.kids))
		for i, k := range r.kids {
			kids[i] = k.matcher()
		}
		stop := r.op == or // This is the operand result that short-circuits the evaluation.
		return func(q *http.Request) bool {
			for _, m := range kids {
				if m(q) == stop {
					return stop
				}
			}
			return !stop
		}
	}
	return single(r.name, r.args)
}

// single returns the function that tests a request against one matcher, whose arguments newMatcher has
// already validated.
func single(name string, args []string) matcher {
	first, last := args[0], args[len(args)-1]
	switch name {
	case "Host":
		if suffix, ok := strings.CutPrefix(first, "*"); ok {
			return func(q *http.Request) bool {
				label, found := strings.CutSuffix(hostOf(q.Host), suffix)
				return found && label != "" && strings.IndexByte(label, '.') < 0
			}
		}
		return func(q *http.Request) bool { return hostOf(q.Host) == first }
	case "HostRegexp":
		re := regexp.MustCompile("(?i)" + first)
		return func(q *http.Request) bool { return re.MatchString(hostOf(q.Host)) }
	case "Path":
		return func(q *http.Request) bool { return q.URL.Path == first }
	case "PathPrefix":
		return func(q *http.Request) bool { return strings.HasPrefix(q.URL.Path, first) }
	case "PathRegexp":
		re := regexp.MustCompile(first)
		return func(q *http.Request) bool { return re.MatchString(q.URL.Path) }
	case "Method":
		return func(q *http.Request) bool { return q.Method == first }
	case "Header":
		return func(q *http.Request) bool { return slices.Contains(q.Header[first], last) }
	case "HeaderRegexp":
		re := regexp.MustCompile(last)
		return func(q *http.Request) bool { return slices.ContainsFunc(q.Header[first], re.MatchString) }
	case "Query":
		if len(args) == 1 {
			last = ""
		}
		return func(q *http.Request) bool { return slices.Contains(q.URL.Query()[first], last) }
	case "QueryRegexp":
		re := regexp.MustCompile(last)
		return func(q *http.Request) bool { return slices.ContainsFunc(q.URL.Query()[first], re.MatchString) }
	case "ClientIP":
		subnet, err := api.ParseSubnet(first)
		return func(q *http.Request) bool {
			client, unknown := netip.ParseAddrPort(q.RemoteAddr)
			return err == nil && unknown == nil && subnet.Contains(client.Addr().Unmap().WithZone(""))
		}
	}
	panic(fmt.Sprintf("matcher %s passed validation but is not implemented", name))
}
