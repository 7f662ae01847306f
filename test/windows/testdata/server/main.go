// Command server is the stdio server of package stdiotest, which starts before main does.
package main

import _ "github.com/psych-systems/psych-go/internal/testutil/stdiotest"

func main() {}
