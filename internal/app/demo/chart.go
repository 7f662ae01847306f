package demo

import (
	"bytes"
	"context"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// addSalesChart adds a slow tool that reports progress and returns an image.
func (s *shop) addSalesChart() {
	mcp.AddTool(s.server, &mcp.Tool{
		Name: "chart_sales", Description: "Draw a bar chart of the last seven days' sales.", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true},
	}, chartSales)
}

func chartSales(ctx context.Context, request *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
	const height, column, gap = 120, 48, 12
	sales := []int{42, 58, 51, 73, 104, 88, 64}
	chart := image.NewRGBA(image.Rect(0, 0, len(sales)*column+gap, height))
	blue := image.NewUniform(color.RGBA{R: 76, G: 135, B: 217, A: 255})
	for day, count := range sales {
		if token := request.Params.GetProgressToken(); token != nil {
			_ = request.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ // best effort
				ProgressToken: token, Progress: float64(day), Total: float64(len(sales)), Message: "Totalling sales",
			})
		}
		if err := sleep(ctx, 150*time.Millisecond); err != nil {
			return nil, nil, err
		}
		draw.Draw(chart, image.Rect(day*column+gap, height-count, (day+1)*column, height), blue, image.Point{}, draw.Src)
	}
	var encoded bytes.Buffer
	if err := png.Encode(&encoded, chart); err != nil {
		return nil, nil, err
	}
	result := textResult("480 orders this week, with a peak of 104 on Friday")
	result.Content = append(result.Content, &mcp.ImageContent{MIMEType: "image/png", Data: encoded.Bytes()})
	return result, nil, nil
}
