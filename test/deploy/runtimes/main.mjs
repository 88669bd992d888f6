// Usage: main.mjs TARGET, which is the URL or the options for `connect`, as JSON.
import { tryMirror } from './try-mirror.mjs'

// A CommonJS bundle cannot have a top-level await.
void tryMirror(JSON.parse(process.argv[2])).then(console.log)
