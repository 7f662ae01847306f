package async_test

import _ "github.com/psych-systems/psych-go/internal/testutil/lightweight" // the tests start many actor systems or databases
