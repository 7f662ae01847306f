package demo

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"os"
	"path/filepath"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/console"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/secret"
)

// ConsoleOptions configures [Console].
type ConsoleOptions struct {
	// Port is the console's port on 127.0.0.1; 0 picks a free one.
	Port uint16
	// Ready receives the console's URL and a token that has every role.
	Ready  func(url string, token secret.Text)
	Logger *zap.Logger
}

// Console serves the console of a temporary deployment and starts Runs in it until ctx is done.
func Console(ctx context.Context, options ConsoleOptions) error {
	desk, err := OpenDesk(ctx, "127.0.0.1:0")
	if err != nil {
		return failed(err)
	}
	defer desk.Close()
	desk.shops["acme"].addSalesChart()
	directory, remove, err := temporaryDirectory()
	if err != nil {
		return err
	}
	defer remove()
	token, digest := access.New()
	if err := writeConsoleFiles(directory, desk.address, digest); err != nil {
		return failed(err)
	}
	err = serveConsole(ctx, directory, token, options)
	if ctx.Err() != nil {
		return nil // an interrupt is the normal way to stop the demo
	}
	return err
}

// consoleSecrets is the format of the console demo's secrets file. Its argument is the token key.
const consoleSecrets = `acme: {"*": {desk-token: token-of-acme}}
globex: {"*": {desk-token: token-of-globex}}
"*": {"*": {token-key: %q}}
`

func writeConsoleFiles(directory, address, tokenDigest string) error {
	specs := filepath.Join(directory, "specs")
	if err := os.Mkdir(specs, 0o700); err != nil {
		return err
	}
	for name, text := range map[string][]byte{
		"secrets.yaml": fmt.Appendf(nil, consoleSecrets, rand.Text()+rand.Text()),
		"tokens.yaml":  fmt.Appendf(nil, "- {sha256: %q, tenant: acme, principal: demo, roles: [approver, operator, admin]}", tokenDigest),
	} {
		if err := os.WriteFile(filepath.Join(directory, name), text, 0o600); err != nil {
			return err
		}
	}
	if err := writeDemoFiles("console", directory, address); err != nil {
		return err
	}
	return writeDemoFiles("console/specs", specs, address)
}

func serveConsole(ctx context.Context, directory string, token secret.Text, options ConsoleOptions) error {
	deployed, err := deployment.Load(filepath.Join(directory, configFile))
	if err != nil {
		return err
	}
	deployed.Config.HTTP.Listen = fmt.Sprintf("127.0.0.1:%d", options.Port)
	start := deployment.StartOptions{Model: psych.UseModel(keywordModel{}), Logger: options.Logger}
	if start.Telemetry, err = deployed.Telemetry(options.Logger); err != nil {
		return err
	}
	if start.Records, err = deployed.DurableRecords(ctx); err != nil {
		return err
	}
	rt, err := deployed.Start(ctx, start)
	if err != nil {
		return err
	}
	defer rt.Shutdown()
	specs, err := deployed.LoadSpecs(rt.Register)
	if err != nil {
		return err
	}
	server, err := deployed.Listen(ctx, rt, specs)
	if err != nil {
		return err
	}
	defer server.Close(ctx)
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error { return rt.Serve(running) })
	group.Go(func() error {
		users := traffic{
			runtime: rt.Runtime,
			store:   start.Records,
			specs:   deployed.Config.Specs,
			logger:  options.Logger,
		}
		if err := users.seed(running); err != nil {
			return err
		}
		options.Ready("http://"+server.Address()+console.Path, token)
		users.run(running)
		return nil
	})
	return group.Wait()
}

// addSalesChart adds a slow tool that reports progress and returns an image.
func (s *shop) addSalesChart() {
	mcp.AddTool(s.server, &mcp.Tool{
		Name:        "chart_sales",
		Title:       "Chart the sales",
		Description: "Draw a bar chart of the last seven days' sales.",
		Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true},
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
				ProgressToken: token,
				Progress:      float64(day),
				Total:         float64(len(sales)),
				Message:       "Totalling sales",
			})
		}
		if err := backoff.Sleep(ctx, 150*time.Millisecond); err != nil {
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
