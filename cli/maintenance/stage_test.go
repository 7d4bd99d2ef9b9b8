package maintenance

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// stagingManager answers each upload with the next status.
type stagingManager struct {
	statuses []int
	received string
}

func (m *stagingManager) RoundTrip(r *http.Request) (*http.Response, error) {
	content, err := io.ReadAll(r.Body)
	m.received += string(content)
	status := m.statuses[0]
	m.statuses = m.statuses[1:]
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader("{}")), Request: r}, err
}

func TestStageRepeatsOnlyWithoutALeader(t *testing.T) {
	for _, statuses := range [][]int{{503, 200}, {500, 200}, {400}, {503, 503, 503, 503}} {
		synctest.Test(t, func(t *testing.T) {
			manager := &stagingManager{statuses: statuses}
			err := Stage(t.Context(), client.New("http://shoal", manager), endpoint.StageParams{}, strings.NewReader("file"))
			isAccepted := statuses[len(statuses)-1] == http.StatusOK
			if (err == nil) != isAccepted || manager.received != strings.Repeat("file", len(statuses)) {
				t.Errorf("with the statuses %v: sent %q, and got %v", statuses, manager.received, err)
			}
		})
	}
}
