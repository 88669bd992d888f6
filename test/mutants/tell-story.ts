/** Runs the story whose title begins with the argument, and prints how it has failed, as JSON. */
import { LEASE_STORIES } from '../simulator/control/lease-stories.ts'

const title = process.argv[2] ?? ''
const story = Object.entries(LEASE_STORIES).find(([one]) => one.startsWith(title))?.[1]
if (story === undefined) throw new Error(`no story begins with "${title}"`)
const failure = await story().then(
  () => null,
  (error: unknown) => (error instanceof Error ? error.message : String(error)),
)
console.log(JSON.stringify({ failure }))
