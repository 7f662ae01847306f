package main

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/cloudwego/eino-ext/components/model/openai"
	"github.com/cloudwego/eino/compose"
	"github.com/cloudwego/eino/schema"
)

// The names of the graph's nodes.
const (
	modelNode = "model"
	toolsNode = "tools"
)

const instructions = "Help the customer with their orders."

// agent is a graph that alternates between the model and the tools. Its input is empty, because the history is in the
// [exchange].
type agent struct {
	graph compose.Runnable[[]*schema.Message, *schema.Message]
}

// exchange is the graph's state during one HTTP request.
type exchange struct {
	chat  *chat
	relay func(text string)
}

// exchangeKey passes the exchange to the function that creates the graph's state.
type exchangeKey struct{}

func exchangeOf(ctx context.Context) *exchange { return ctx.Value(exchangeKey{}).(*exchange) }

func newAgent(ctx context.Context, modelURL, toolsURL string) (*agent, error) {
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	tools, definitions, err := listTools(ctx, web, toolsURL)
	if err != nil {
		return nil, err
	}
	caller, err := compose.NewToolNode(ctx, &compose.ToolsNodeConfig{Tools: tools})
	if err != nil {
		return nil, err
	}
	client, err := openai.NewChatModel(ctx, &openai.ChatModelConfig{BaseURL: modelURL, Model: "unused", HTTPClient: web})
	if err != nil {
		return nil, err
	}
	model, err := client.WithTools(definitions)
	if err != nil {
		return nil, err
	}
	graph := compose.NewGraph[[]*schema.Message, *schema.Message](compose.WithGenLocalState(exchangeOf))
	err = errors.Join(
		graph.AddChatModelNode(modelNode, model, compose.WithStatePreHandler(beforeModel)),
		graph.AddToolsNode(toolsNode, caller, compose.WithStatePreHandler(beforeTools)),
		graph.AddEdge(compose.START, modelNode),
		graph.AddEdge(toolsNode, modelNode),
		graph.AddBranch(modelNode, compose.NewStreamGraphBranch(relayResponse, map[string]bool{toolsNode: true, compose.END: true})),
	)
	if err != nil {
		return nil, err
	}
	compiled, err := graph.Compile(ctx, compose.WithMaxRunSteps(100))
	return &agent{compiled}, err
}

// beforeModel commits the results of the tools, and returns the messages of the model request.
func beforeModel(ctx context.Context, results []*schema.Message, e *exchange) ([]*schema.Message, error) {
	err := e.chat.add(ctx, results...)
	return append([]*schema.Message{schema.SystemMessage(instructions)}, e.chat.messages...), err
}

// beforeTools commits a response before its call is sent.
func beforeTools(ctx context.Context, response *schema.Message, e *exchange) (*schema.Message, error) {
	return response, e.chat.add(ctx, response)
}

// relayResponse sends a response's text to the client, and returns the next node.
func relayResponse(ctx context.Context, response *schema.StreamReader[*schema.Message]) (string, error) {
	defer response.Close()
	relay := exchangeOf(ctx).relay
	next := compose.END
	for {
		chunk, err := response.Recv()
		if errors.Is(err, io.EOF) {
			return next, nil
		}
		if err != nil {
			return "", err
		}
		if len(chunk.ToolCalls) > 0 {
			next = toolsNode
		}
		if chunk.Content != "" {
			relay(chunk.Content)
		}
	}
}

// answer continues a chat until the model responds without a tool call, and commits that response.
func (a *agent) answer(ctx context.Context, conversation *chat, relay func(text string)) (string, error) {
	ctx = context.WithValue(ctx, exchangeKey{}, &exchange{chat: conversation, relay: relay})
	stream, err := a.graph.Stream(ctx, []*schema.Message{})
	if err != nil {
		return "", err
	}
	response, err := schema.ConcatMessageStream(stream)
	if err != nil {
		return "", err
	}
	return response.Content, conversation.add(ctx, response)
}
