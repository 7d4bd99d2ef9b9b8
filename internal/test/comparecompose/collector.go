package comparecompose

import (
	"encoding/json"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
)

// answerTimeout is how long a probe may take to answer on a busy machine.
const answerTimeout = 20 * time.Second

// collector accepts the connections of all probes of a testbed.
type collector struct {
	mu       sync.Mutex
	projects map[string]*activity
}

// activity is what the collector knows about one project.
type activity struct {
	running []*process
	// starts has the first message of each process since the last step.
	starts []probe.Hello
}

// process is a probe that keeps running.
type process struct {
	service string
	conn    net.Conn
	// reports is closed when the connection ends.
	reports chan probe.Report
}

// serve accepts connections until the listener is closed.
func (c *collector) serve(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go c.follow(conn)
	}
}

// follow reads the messages of one probe until it exits.
func (c *collector) follow(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	messages := json.NewDecoder(conn)
	var hello probe.Hello
	if messages.Decode(&hello) != nil {
		return
	}
	p := &process{service: hello.Service, conn: conn, reports: make(chan probe.Report, 1)}
	c.with(hello.Project, func(a *activity) {
		a.starts = append(a.starts, hello)
		if hello.Final == nil {
			a.running = append(a.running, p)
		}
	})
	if hello.Final != nil {
		return
	}
	defer close(p.reports)
	defer c.with(hello.Project, func(a *activity) {
		a.running = slices.DeleteFunc(a.running, func(other *process) bool { return other == p })
	})
	for {
		var report probe.Report
		if messages.Decode(&report) != nil {
			return
		}
		p.reports <- report
	}
}

// with calls use with the activity of a project, under the collector's lock.
func (c *collector) with(project string, use func(*activity)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.projects[project] == nil {
		c.projects[project] = &activity{}
	}
	use(c.projects[project])
}

func (c *collector) snapshot(project string) (now activity) {
	c.with(project, func(a *activity) {
		now = activity{running: slices.Clone(a.running), starts: slices.Clone(a.starts)}
	})
	return now
}

// forgetStarts drops the starts that an observation has counted. Later starts count for the next step.
func (c *collector) forgetStarts(project string, counted int) {
	c.with(project, func(a *activity) { a.starts = a.starts[counted:] })
}

// ask sends a request and waits for the answer. A process that does not answer counts as exited: the end of its
// connection is lost if its container loses the network first.
func (p *process) ask(request probe.Request) (probe.Report, error) {
	if err := json.NewEncoder(p.conn).Encode(request); err != nil {
		return probe.Report{}, err
	}
	select {
	case report, open := <-p.reports:
		if !open {
			return report, errors.New("a process of " + p.service + " has exited")
		}
		return report, nil
	case <-time.After(answerTimeout):
		return probe.Report{}, errors.Join(errors.New("a process of "+p.service+" does not answer"), p.conn.Close())
	}
}

// askAll sends a request to several processes at the same time, and returns their answers in the same order.
func askAll(processes []*process, request probe.Request) ([]probe.Report, error) {
	reports := make([]probe.Report, len(processes))
	var group errgroup.Group
	for i, p := range processes {
		group.Go(func() (err error) {
			reports[i], err = p.ask(request)
			return err
		})
	}
	return reports, group.Wait()
}
