package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/health"
)

const (
	// servicesPerPage keeps the first page below 200 KB in a cluster of any size.
	servicesPerPage = 80
	// maxProblemsShown is small because many problems usually share one cause.
	maxProblemsShown = 5
)

// overviewPage is the data for the console's start page.
type overviewPage struct {
	api.Overview
	Problems  serviceProblems
	Down      []api.NodeOverview
	Failovers []failoverOffer
	Updating  int
	Tasks     uint64
	Stacks    int
	Groups    []stackGroup
	// CPU and Memory are the usage of all services together.
	CPU, Memory sparkline
	// Pending lists the stacks that deploy from git and have no service yet.
	Pending []string
	Search  string
	Paging  paging
}

// stackGroup is a stack's part of the service table. Name is empty for the services that belong to no stack.
type stackGroup struct {
	Name string
	Size int
	Git  *api.GitStatus
	Rows []serviceRow
}

// paging describes the part of a list that a page shows. Previous and Next are page numbers, or 0.
type paging struct{ First, Last, All, Previous, Next int }

func paginate[T any](all []T, requested string) ([]T, paging) {
	pages := max(1, (len(all)+servicesPerPage-1)/servicesPerPage)
	number, _ := strconv.Atoi(requested) // An invalid number selects the first page.
	number = min(max(number, 1), pages)
	from, to := (number-1)*servicesPerPage, min(number*servicesPerPage, len(all))
	p := paging{First: from + 1, Last: to, All: len(all), Previous: number - 1}
	if number < pages {
		p.Next = number + 1
	}
	return all[from:to], p
}

// FirstDown returns the unhealthy nodes that the page explains.
func (p overviewPage) FirstDown() []api.NodeOverview {
	return p.Down[:min(len(p.Down), maxProblemsShown)]
}

// ServicesWithoutProblem returns the number of services that do not need attention.
func (p overviewPage) ServicesWithoutProblem() int { return len(p.Services) - p.Problems.All }

// ServicesInOrder returns the number of services that neither need attention nor are starting or being updated.
func (p overviewPage) ServicesInOrder() int { return p.ServicesWithoutProblem() - p.Updating }

// NodesInOrder returns the number of nodes that do not need attention.
func (p overviewPage) NodesInOrder() int { return len(p.Nodes) - len(p.Down) }

func overview(v *visit) (any, error) {
	all, err := v.cluster.Overview(v.Context(), endpoint.ServiceFilter{})
	if err != nil {
		return nil, err
	}
	p := overviewPage{Overview: all, Problems: problemsOf(all.Services), Search: strings.TrimSpace(v.URL.Query().Get("q"))}
	for _, n := range all.Nodes {
		if health.NeedsAttention(n.Condition) {
			p.Down = append(p.Down, n)
		}
	}
	if len(p.Down) > 0 {
		// The page is useful without the volumes.
		unavailable, _ := v.volumeRows(func(s api.VolumeStatus) bool { return !health.VolumeAvailable(s) })
		p.Failovers = v.failoverOffers(unavailable...)
	}
	sizes := map[string]int{}
	for _, s := range all.Services {
		p.Tasks += s.Running
		if s.Stack != "" && sizes[s.Stack] == 0 {
			p.Stacks++
		}
		sizes[s.Stack]++
		if (s.Condition == api.Updating || s.Problem != nil) && !health.Summarize(s).NeedsAttention {
			p.Updating++
		}
	}
	fromGit := map[string]*api.GitStatus{}
	for _, g := range optionalPart(v, "git stacks", v.cluster.GitStacks) {
		fromGit[g.Stack] = &g
		if sizes[g.Stack] == 0 {
			p.Pending = append(p.Pending, g.Stack)
		}
	}
	p.CPU, p.Memory = v.totalUsage()
	var shown []api.ServiceOverview
	shown, p.Paging = paginate(findServices(all.Services, p.Search), v.URL.Query().Get("page"))
	for _, row := range v.withSparklines(v.serviceRows(shown, all.Nodes)) {
		if n := len(p.Groups); n == 0 || p.Groups[n-1].Name != row.Stack {
			p.Groups = append(p.Groups, stackGroup{Name: row.Stack, Size: sizes[row.Stack], Git: fromGit[row.Stack]})
		}
		last := &p.Groups[len(p.Groups)-1]
		last.Rows = append(last.Rows, row)
	}
	return p, nil
}

// findServices returns the services that match a search, sorted by stack. Services without a stack come last.
func findServices(all []api.ServiceOverview, query string) []api.ServiceOverview {
	words := strings.Fields(strings.ToLower(query))
	found := slices.DeleteFunc(slices.Clone(all), func(s api.ServiceOverview) bool {
		state := health.Summarize(s)
		texts := slices.Concat([]string{s.Name, s.Stack, withoutDigest(s.Image), state.Health}, s.Addresses, s.Ports)
		if state.NeedsAttention {
			texts = append(texts, "is:problem")
		}
		return !hasAll(strings.Join(texts, " "), words)
	})
	slices.SortStableFunc(found, func(a, b api.ServiceOverview) int {
		return cmp.Or(cmp.Compare(min(1, len(b.Stack)), min(1, len(a.Stack))), strings.Compare(a.Stack, b.Stack))
	})
	return found
}

// serviceProblems holds the services that need attention, the worst first.
type serviceProblems struct {
	Shown []serviceRow
	All   int
}

func problemsOf(services []api.ServiceOverview) serviceProblems {
	var rows []serviceRow
	for _, s := range services {
		if health.Summarize(s).NeedsAttention {
			rows = append(rows, newServiceRow(s))
		}
	}
	slices.SortStableFunc(rows, func(a, b serviceRow) int { return cmp.Compare(health.Urgency(a.Color()), health.Urgency(b.Color())) })
	return serviceProblems{Shown: rows[:min(len(rows), maxProblemsShown)], All: len(rows)}
}
