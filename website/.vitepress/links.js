/** Turns links that work on GitHub into links that work on the site, and finds the dead ones. */
import { readFileSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { PAGES, pageUrl, ROOT, renameReadme } from './pages.js'

const HAS_SCHEME = /^([a-z][a-z0-9+.-]*:|\/\/)/i

/**
 * Returns a markdown-it plugin, and a check to run on the built site. A link to a page stays on the site, and
 * a link to any other file leads to the repository. The check throws if a file or a heading is missing.
 */
export function createLinks({ base, repositoryUrl }) {
  const dead = new Set()
  /** The links with an anchor. They can be checked only when all pages are built. */
  const anchored = []

  function rewrite(href, from) {
    if (HAS_SCHEME.test(href)) return href
    const [target, anchor] = href.split('#')
    const hash = anchor ? `#${anchor}` : ''
    const folder = target.startsWith('/') ? '.' : posix.dirname(from)
    const path = target === '' ? from : posix.join(folder, decodeURIComponent(target))
    const page = [path, posix.join(path, 'README.md')].find((candidate) => PAGES.includes(candidate))
    if (page !== undefined) {
      if (anchor) anchored.push({ from, href, page, id: decodeURIComponent(anchor) })
      return target === '' ? hash : pageUrl(page) + hash
    }
    const stats = path.startsWith('..') ? undefined : statSync(join(ROOT, path), { throwIfNoEntry: false })
    if (stats === undefined) dead.add(`${from}: ${href}`)
    return `${repositoryUrl}/${stats?.isDirectory() ? 'tree' : 'blob'}/HEAD/${path}${hash}`
  }

  /** VitePress leaves raw HTML alone, so its links need the base path, and its images a leading "./". */
  function rewriteHtml(html, from) {
    return html
      .replace(/(?<=<a\s[^>]*href=")[^"]+/g, (href) => rewrite(href, from).replace(/^\/(?!\/)/, base))
      .replace(/(?<=<img\s[^>]*src=")\w[^":]*(?=")/g, './$&')
  }

  function plugin(md) {
    md.core.ruler.push('repository-links', ({ tokens, env }) => {
      const from = PAGES.find((page) => renameReadme(page) === renameReadme(env.relativePath ?? ''))
      if (from === undefined) return
      for (const token of tokens.flatMap((block) => block.children ?? block)) {
        if (token.type === 'link_open') token.attrSet('href', rewrite(token.attrGet('href'), from))
        if (token.type.startsWith('html_')) token.content = rewriteHtml(token.content, from)
      }
    })
  }

  function check(outDir) {
    for (const { from, href, page, id } of anchored) {
      const html = readFileSync(join(outDir, renameReadme(page).replace(/\.md$/, '.html')), 'utf8')
      if (!html.includes(` id="${id}"`)) dead.add(`${from}: ${href}`)
    }
    if (dead.size > 0) throw new Error(`These links are dead:\n${[...dead].join('\n')}`)
  }

  return { plugin, check }
}
