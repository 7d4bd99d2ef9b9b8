package console

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// forecastLasts is how long an open page shows the same forecast if the health of its stack does not change.
const forecastLasts = 30 * time.Second

// forecast returns what the loss of a server would do to a stack.
func (v *visit) forecast(stack, health string) []endpoint.Forecast {
	ask := func(ctx context.Context) ([]endpoint.Forecast, error) {
		return v.cluster.Forecasts(ctx, endpoint.ForecastParams{Stack: stack})
	}
	return askInBackground(v, "forecast", health, forecastLasts, ask).Value
}
