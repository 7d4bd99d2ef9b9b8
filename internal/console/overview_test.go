package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// thousandServices returns a cluster with an hour of metrics, in which every tenth service fails.
func thousandServices(t testing.TB) *shopFixture {
	all := api.Overview{Nodes: []api.NodeOverview{{Addr: "192.0.2.1", Condition: api.Healthy}}}
	var history api.UsageHistory
	values := make(api.Series, 30)
	for i := range values {
		values[i] = float64(1 + i%7)
	}
	for i := range 1000 {
		stack := fmt.Sprintf("customer-%03d", i/2)
		s := api.ServiceOverview{
			ID: fmt.Sprintf("%025d", i), Name: fmt.Sprintf("%s_service-%d", stack, i), Stack: stack, Running: 10, Desired: 10,
			Image: "registry.example.com/team/image:1.2.3", Condition: api.Healthy, Changed: time.Now(),
			Ports: []string{"8080/tcp"}, Addresses: []string{"https://" + stack + ".example.com"},
		}
		if i%10 == 0 {
			s.Condition, s.Why = api.Failing, strings.Repeat("a long error ", 500)
		}
		all.Services = append(all.Services, s)
		history.Services = append(history.Services, api.ServiceUsageHistory{ID: s.ID, CPU: values, Memory: values})
	}
	f := newShopFixture(t)
	f.answers["/shoal/overview"], f.answers["/shoal/usage/history"] = all, history
	return f
}

func TestFirstPageOfThousandServices(t *testing.T) {
	f := thousandServices(t)
	page := f.open("", "", "100 services need attention", "1–80 of 1000", "2 cores")
	if headers := strings.Count(page, "<thead>"); len(page) >= 200_000 || headers != 1 {
		t.Errorf("the page has %d bytes and %d table headers", len(page), headers)
	}
	f.open("?page=99", "", "961–1000 of 1000", "service-999")
	f.open("?q=SERVICE-777", "", "customer-388_service-777")
	f.open("?q=is:problem&page=2", "", "81–100 of 100")
}

// BenchmarkOverviewPage measures the first page of 1,000 services, including the JSON of the API's responses.
func BenchmarkOverviewPage(b *testing.B) {
	f := thousandServices(b)
	var page string
	for b.Loop() {
		page = f.open("", "")
	}
	b.ReportMetric(float64(len(page))/1000, "KB")
}

func TestJobsAndLoopbackPorts(t *testing.T) {
	f := newShopFixture(t)
	f.web.Spec.Labels[api.HostIPLabel] = "127.0.0.1:5432"
	f.answers["/shoal/overview"] = api.Overview{
		Nodes: []api.NodeOverview{{Addr: "192.0.2.1", Condition: api.Healthy}},
		Services: []api.ServiceOverview{
			{ID: f.web.ID, Condition: api.Healthy, Ports: []string{"5432/tcp", "8080/tcp"}},
			{Mode: "replicated job", Condition: api.Healthy, Desired: 1, Idle: api.IdleBetweenRuns, Schedule: "next run at noon", Changed: time.Now()},
		},
	}
	page := f.open("", "", "127.0.0.1:5432", `href="http://192.0.2.1:8080"`, ">idle<", "next run at noon")
	for _, wrong := range []string{`:5432"`, "<span>/1", "<time"} {
		if strings.Contains(page, wrong) {
			t.Errorf("the page has %q:\n%s", wrong, page)
		}
	}
}

func TestStartingServiceIsNotOK(t *testing.T) {
	f := newShopFixture(t)
	f.answers["/shoal/overview"] = api.Overview{Services: []api.ServiceOverview{
		{ID: "a", Condition: api.Healthy, Running: 1, Desired: 1},
		{ID: "b", Condition: api.Updating, Desired: 1},
		{ID: "c", Condition: api.Failing, Desired: 1},
	}}
	f.open("", "", "1 <small>of 3 OK, 1 updating")
}
