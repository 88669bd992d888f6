// This is the only route of the Next.js application. Its body is the argument that main.mjs takes.
import { tryMirror } from '../try-mirror.mjs'

export async function POST(request) {
  return new Response(await tryMirror(await request.json()))
}
