package console

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func TestStackShowsItsForecast(t *testing.T) {
	f := newShopFixture(t)
	const text, advice = "if h2 dies, shop_db would stay down", "add a small third server"
	f.answers["/shoal/forecasts"] = []endpoint.Forecast{{Name: "shop", Level: endpoint.LevelWarn, Text: text, Advice: advice}}
	f.open("stacks/shop?wait", "", "at risk", text, advice)
}
