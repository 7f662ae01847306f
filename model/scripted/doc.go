// Package scripted provides a deterministic model that returns prepared responses without a
// network, for demos and tests.
//
// A script is a list of turns. The number of responses in the conversation selects the next
// turn, so a script is stateless and can serve concurrent Runs. [Parse] reads a script from
// a file:
//
//	turns:
//	  - text: Let me look.
//	    tool_calls:
//	      - name: shop__find_order
//	        arguments: {number: 7}
//	  - expect: shipped
//	    text: Your order is on its way.
//
// With "repeat: true", the script starts again after its last turn. To give an agent and its
// sub-agents their own turns, list them by name:
//
//	agents:
//	  support: [{tool_calls: [{name: researcher, arguments: {task: Find it.}}]}, {text: Found.}]
//	  researcher: [{text: It is here.}]
package scripted
