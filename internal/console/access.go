package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// accessControlPage holds the data of the access control (RBAC) page.
type accessControlPage struct {
	Tokens *excerpt[token] // This is nil if the user is not allowed to read tokens.
	Roles  []api.Role
	Quotas *excerpt[quotaUsage]
}

// token is an access token or client certificate shown on the access control page.
type token struct {
	api.TokenSummary
	Ended bool
}

// quotaUsage is a quota together with its current usage.
type quotaUsage struct {
	api.QuotaStatus
	Use   []gauge
	Ports string
	Full  bool
}

func access(v *visit) (any, error) {
	rights, err := v.rights()
	if err != nil {
		return nil, err
	}
	var page accessControlPage
	if rights.May("read token") {
		all, err := v.cluster.Tokens(v.Context())
		if err != nil {
			return nil, err
		}
		var shown []token
		for _, t := range all {
			shown = append(shown, token{t, !t.Expires.IsZero() && t.Expires.Before(time.Now())})
		}
		found := search(v, shown, func(t token) string { return strings.Join(append(t.Stacks, t.Name, t.ID, t.Role), " ") })
		page.Tokens = &found
		if page.Roles, err = v.cluster.Roles(v.Context()); err != nil {
			return nil, err
		}
	}
	if rights.May("read quota") {
		all, err := v.cluster.Quotas(v.Context())
		if err != nil {
			return nil, err
		}
		var shown []quotaUsage
		for _, q := range all {
			shown = append(shown, newQuotaUsage(q))
		}
		found := search(v, shown, func(q quotaUsage) string { return q.Stack })
		page.Quotas = &found
	}
	return page, nil
}

func newQuotaUsage(q api.QuotaStatus) quotaUsage {
	a := quotaUsage{QuotaStatus: q, Ports: api.PortRanges(q.Limits.Ports)}
	cores := func(n int64) string { return strconv.FormatFloat(float64(n)/1e9, 'g', 4, 64) }
	size := func(n int64) string { return units.BytesSize(float64(n)) }
	count := func(n int64) string { return strconv.FormatInt(n, 10) }
	for _, l := range []struct {
		name        string
		used, limit int64
		text        func(int64) string
	}{
		{"CPUs", q.Used.NanoCPUs, q.Limits.NanoCPUs, cores},
		{"Memory", q.Used.MemoryBytes, q.Limits.MemoryBytes, size},
		{"Tasks", int64(q.Used.Tasks), int64(q.Limits.Tasks), count},
	} {
		a.Use = append(a.Use, newGauge(l.name, float64(l.used), float64(l.limit), l.text(l.used)+" of "+l.text(l.limit)))
		a.Full = a.Full || l.limit > 0 && l.used >= l.limit
	}
	return a
}

// allows describes in words what an access control rule allows.
func allows(r api.Rule) string {
	verbs, kinds := strings.Join(r.Verbs, ", "), strings.Join(r.Kinds, ", ")
	switch {
	case verbs == "*" && kinds == "*":
		return "everything"
	case verbs == "*":
		return "all actions on " + kinds
	case kinds == "*":
		return verbs + " everything"
	}
	return verbs + " " + kinds
}

// auditLogPage holds the data of the audit log page.
type auditLogPage struct {
	User, Stack string
	Refused     bool
	Before      uint64 // Only entries with a lower number than this are shown.
	Entries     []entry
	Older       string // The URL of the page with older entries, or "" if there is no such page.
	Newest      string // The URL of the first page, or "" if this is the first page.
}

// entry is a line of the audit log.
type entry struct {
	api.AuditEntry
	Who, Where string
}

// auditPageSize is the maximum number of entries on one page of the audit log.
const auditPageSize = 50

func audit(v *visit) (any, error) {
	q := v.URL.Query()
	j := auditLogPage{User: strings.TrimSpace(q.Get("user")), Stack: strings.TrimSpace(q.Get("stack")), Refused: q.Get("refused") != ""}
	j.Before, _ = strconv.ParseUint(q.Get("before"), 10, 64) // Without a valid number, the page shows the newest entries.
	var err error
	if j.Entries, err = v.entries(j.query(auditPageSize + 1)); err != nil {
		return nil, err
	}
	if j.Before > 0 {
		j.Newest = j.address(0)
	}
	if len(j.Entries) > auditPageSize {
		j.Entries = j.Entries[:auditPageSize]
		j.Older = j.address(j.Entries[auditPageSize-1].Number)
	}
	return j, nil
}

// Filtered reports whether the user applied a filter to the audit log.
func (j auditLogPage) Filtered() bool { return j.User != "" || j.Stack != "" || j.Refused }

func (j auditLogPage) values(before uint64) url.Values {
	q := url.Values{}
	for name, value := range map[string]string{"user": j.User, "stack": j.Stack} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if j.Refused {
		q.Set("refused", "1")
	}
	if before > 0 {
		q.Set("before", fmt.Sprint(before))
	}
	return q
}

func (j auditLogPage) address(before uint64) string {
	return strings.TrimSuffix("access/log?"+j.values(before).Encode(), "?")
}

func (j auditLogPage) query(most int) endpoint.AuditParams {
	params := endpoint.AuditParams{User: j.User, Stack: j.Stack, Refused: j.Refused, Tail: fmt.Sprint(most)}
	if j.Before > 0 {
		params.Before = fmt.Sprint(j.Before)
	}
	return params
}

// entries returns entries of the audit log, the newest first.
func (v *visit) entries(params endpoint.AuditParams) (out []entry, err error) {
	err = v.eachAuditEntry(params, func(e api.AuditEntry) { out = append(out, newEntry(e)) })
	slices.Reverse(out)
	return out, err
}

// eachAuditEntry calls f with the matching entries of the audit log, the oldest first.
func (v *visit) eachAuditEntry(params endpoint.AuditParams, f func(api.AuditEntry)) error {
	response, err := v.cluster.AuditEntries(v.Context(), params)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for in := json.NewDecoder(response.Body); in.More(); {
		var e api.AuditEntry
		if err := in.Decode(&e); err != nil {
			return err
		}
		f(e)
	}
	return nil
}

func newEntry(e api.AuditEntry) entry {
	out := entry{AuditEntry: e, Who: cmp.Or(e.Caller(), "the swarm"), Where: cmp.Or(e.From, e.Node)}
	switch {
	case e.Means == "" && e.From != "":
		out.Who = "unknown"
	case e.Means == "":
		out.Where = ""
	case e.OnBehalf:
		out.Who, out.Where = "the swarm on behalf of "+out.Who, ""
	}
	return out
}

// change is the last entry of the audit log about a service.
type change struct {
	By, Action string
	At         time.Time
}

// lastEntries is the number of recent audit log entries that are read to find out who last changed each
// service. In a typical cluster this covers the service changes of the last few days.
const lastEntries = 1000

// changes returns who last changed each service, keyed by service name. It returns nil if the user is not
// allowed to read the audit log.
func (v *visit) changes(r rights) map[string]change {
	if !r.May("read audit") {
		return nil
	}
	out, err := cachedForVisit(v, "changes", usageFor, func() (map[string]change, error) {
		out := map[string]change{}
		err := v.eachAuditEntry(endpoint.AuditParams{Tail: strconv.Itoa(lastEntries)}, func(e api.AuditEntry) {
			if e.Kind == string(api.KindService) && e.Refused == "" {
				out[e.Name] = change{By: cmp.Or(e.Caller(), "the cluster"), Action: e.Action, At: e.Time}
			}
		})
		return out, err
	})
	if err != nil {
		return nil
	}
	return out
}
