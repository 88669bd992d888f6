import { readFileSync } from 'node:fs'

/** The folder of the built pages. Sources run only in tests, beside the built program. */
const BUILT = new URL(import.meta.url.endsWith('.ts') ? '../../dist/' : '../../', import.meta.url)
/** A place for text, as `{{name}}`, or in a comment where text may not stand. */
const PLACE = /<!--\{\{([a-z-]+)\}\}-->|\{\{([a-z-]+)\}\}/g

/**
 * Fills a page that `npm run build` has made (learn/page/vite.config.ts).
 *
 * @param parts - the HTML for each place of the page.
 * @throws where the page is not built.
 */
export function fillPage(name: 'verdict-page', parts: Readonly<Record<string, string>>): string {
  const page = builtFile(`${name}/index.html`)
  return page.replace(PLACE, (place, inComment, inText) => parts[inComment ?? inText] ?? place)
}

/** Reads a file that the build of a page has left in dist/. */
export const builtFile = (path: string): string => readFileSync(new URL(path, BUILT), 'utf8')
