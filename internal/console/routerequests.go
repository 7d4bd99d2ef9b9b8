package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

const (
	// maxRequestRows is the length of the lists of failed and of slow requests, and requestsSince is how far they go back.
	maxRequestRows = 10
	requestsSince  = "1h"
	// requestsEvery is how often an open page has the nodes read their access logs.
	requestsEvery = 15 * time.Second
	// maxShownPath is the number of characters of a request's host and path that a list shows.
	maxShownPath = 120
)

// notableRequests lists the recent requests that have failed, the newest first, and the slowest requests.
type notableRequests struct {
	Failed, Slowest []requestRow
	Gaps            []string // Gaps says which nodes have not answered.
}

// requestRow is a line of the access log in a list.
type requestRow struct{ api.LogEntry }

// Target returns the host and the path of the request. It leaves out the query, which may contain secrets.
func (r requestRow) Target() string {
	path, _, _ := strings.Cut(r.Request.Path, "?")
	if target := []rune(r.Request.Host + path); len(target) > maxShownPath {
		return string(target[:maxShownPath]) + "…"
	}
	return r.Request.Host + path
}

// Logs returns the page with all lines that have the request's ID. Other services may have worked on the request, too.
func (r requestRow) Logs() string { return r.logsAround(url.Values{"q": {r.Request.ID}}, time.Minute) }

// TaskLogs returns the page with the output of the request's task at that time, for apps that do not log request IDs.
func (r requestRow) TaskLogs() string {
	return r.logsAround(url.Values{"task": {r.TaskID}}, 5*time.Second)
}

func (r requestRow) logsAround(query url.Values, margin time.Duration) string {
	query.Set("last", between)
	query.Set("from", r.Time.Add(-r.Request.Duration()-margin).UTC().Format(time.RFC3339))
	query.Set("until", r.Time.Add(margin).UTC().Format(time.RFC3339))
	return "logs?" + query.Encode()
}

// notableRequests returns the requests to all routes that the user may see, or to the routes that a search has found.
func (v *visit) notableRequests(shown excerpt[routeRow]) slowAnswer[notableRequests] {
	var services []string
	for _, r := range shown.Items {
		if r.Rule != "" && r.Service != api.ConsoleRoute && !slices.Contains(services, r.Service) {
			services = append(services, r.Service)
		}
	}
	if len(services) == 0 {
		return slowAnswer[notableRequests]{Known: true}
	}
	if shown.Search == "" {
		services = nil
	}
	return askInBackground(v, "requests", strings.Join(services, ","), requestsEvery, func(ctx context.Context) (found notableRequests, err error) {
		ctx, cancel := context.WithTimeout(ctx, storedSearchTime)
		defer cancel()
		failed := endpoint.LogsParams{Names: services, Access: true, Since: requestsSince}
		slowest, rows := failed, strconv.Itoa(maxRequestRows)
		failed.Statuses, failed.Tail, slowest.Slowest = []string{"5xx"}, rows, rows
		if found.Failed, _, err = v.readRequests(ctx, failed); err != nil {
			return found, err
		}
		slices.Reverse(found.Failed)
		found.Slowest, found.Gaps, err = v.readRequests(ctx, slowest)
		slices.SortStableFunc(found.Slowest, func(a, b requestRow) int { return cmp.Compare(b.Request.Seconds, a.Request.Seconds) })
		found.Slowest = found.Slowest[:min(len(found.Slowest), maxRequestRows)]
		return found, err
	})
}

func (v *visit) readRequests(ctx context.Context, params endpoint.LogsParams) (rows []requestRow, gaps []string, err error) {
	response, err := v.cluster.Logs(ctx, params)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = response.Body.Close() }()
	for in := json.NewDecoder(response.Body); ; {
		var line api.LogEntry
		switch err := in.Decode(&line); {
		case errors.Is(err, io.EOF):
			return rows, gaps[:min(len(gaps), maxGapNotes)], nil
		case err != nil:
			return nil, nil, fmt.Errorf("read the access log: %w", err)
		case line.Stream == api.LogError:
			return nil, nil, errors.New(line.Text)
		case line.Stream == api.LogGap:
			gaps = append(gaps, line.Text)
		case line.Request == nil:
			return nil, nil, errors.New("the leader runs an older version of shoal")
		default:
			rows = append(rows, requestRow{line})
		}
	}
}
