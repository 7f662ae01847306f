// Package npm installs and runs pinned npm packages for tests.
//
// [Install] installs what a package-lock.json pins into the user's cache
// directory, once per version of the lock file. [Scripts] copies scripts there. [Serve]
// runs one as a restartable server that records its requests and stops with the test.
//
// The calling test belongs to the full tier, unless it calls testenv.Essential. If the PATH has no Node.js 26 or newer, it is
// skipped, or fails with CI=true.
package npm
