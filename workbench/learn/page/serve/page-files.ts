/** Serves the files of the built page, and no other file on this machine. */
import { readdir, readFile } from 'node:fs/promises'
import { extname, join } from 'node:path'
import { resolvePackageFilePath } from '../../../../runtime/package-file.ts'

export interface PageFileResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Buffer | string
}

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.json': 'application/json',
  '.map': 'application/json',
}
const PLAIN_TEXT_HEADERS = { 'content-type': 'text/plain; charset=utf-8' }

/** Returns the HTTP response for the `path` of a URL, such as `/index.html`, from the page in `directory`. */
export async function readPageFileResponse(directory: string, path: string): Promise<PageFileResponse> {
  const wanted = path === '/' ? 'index.html' : path.slice(1)
  // Serve only the names in this listing, so that a path with `..` can never match. A folder that cannot be
  // listed counts as a page that is not built.
  const files = await readdir(directory, { recursive: true, withFileTypes: true }).catch(() => [])
  const names = files
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name).slice(join(directory, '/').length))
  if (!names.includes('index.html'))
    return {
      status: 503,
      headers: PLAIN_TEXT_HEADERS,
      body: `the page is not built: \`npm run build\` makes ${directory}\n`,
    }
  if (!names.includes(wanted))
    return { status: 404, headers: PLAIN_TEXT_HEADERS, body: 'no such page; try /\n' }
  const type = CONTENT_TYPES[extname(wanted)] ?? 'application/octet-stream'
  return { status: 200, headers: { 'content-type': type }, body: await readFile(join(directory, wanted)) }
}

/** Returns the folder of the built teaching page (`page`), or of the page that shows a real cluster. */
export const builtPageDirectory = (name: 'page' | 'live-page' = 'page'): string =>
  resolvePackageFilePath(`dist/${name}`)
