import { readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, extname, join, relative, sep } from 'node:path'
import { Marked, Renderer, type Tokens } from 'marked'
import type { Plugin } from 'vite'
import { PAGE_DOCUMENTS } from './documents.ts'

/** Matches a chapter's title and the summary line below it. The page displays both already. */
const TITLE_AND_SUMMARY = /^# .*\n\s*(\*[^*]+\*\n)?/

function renderTableInDiv(this: Renderer, token: Tokens.Table): string {
  return `<div class="table">${Renderer.prototype.table.call(this, token)}</div>`
}

const REPOSITORY = join(import.meta.dirname, '../../..')

/** Returns an image as a URL that holds its bytes, so that the page and the site need no other file. */
function imageUrl(path: string): string {
  const type = extname(path).slice(1).replace('svg', 'svg+xml').replace('jpg', 'jpeg')
  return `data:image/${type};base64,${readFileSync(path, 'base64')}`
}

/** Returns the URL fragment at which the page shows a file of the repository, if it does. */
function fragmentOfFile(path: string): string | undefined {
  const file = relative(REPOSITORY, path).replaceAll(sep, '/')
  // A chapter's fragment is its number.
  const chapterNumber = /^docs\/learning\/guide\/0?(\d+)-/.exec(file)?.[1]
  return chapterNumber ?? PAGE_DOCUMENTS.find((document) => document.file === file)?.fragment
}

/** Matches an image with the link around it, if it has one. The groups are its path and other attributes. */
const IMAGE = /(?:<a href="[^"]*">)?<img src="([^"]+)"([^>]*)>(?:<\/a>)?/g

/** Turns a Markdown file of the repository into HTML for the page. */
function renderMarkdownForPage(text: string, path: string): string {
  const resolve = (href: string) => join(dirname(path), href.replace(/#.*/, ''))
  const markdown = new Marked({
    renderer: {
      /** Demotes the text's headings, because the page has its own headings above them. */
      heading({ tokens, depth }) {
        return `<h${depth + 1}>${this.parser.parseInline(tokens)}</h${depth + 1}>\n`
      },
      /** A link to a file that the page shows stays within the page. Other file links become plain text. */
      link({ href, tokens }) {
        const text = this.parser.parseInline(tokens)
        if (/^https?:/.test(href)) return `<a href="${href}" rel="noopener" target="_blank">${text}</a>`
        const fragment = href.endsWith('PAGE.md#the-board') ? 'board' : fragmentOfFile(resolve(href))
        if (fragment === undefined) return `<span class="file-link" title="${href}">${text}</span>`
        return `<a href="#${fragment}">${text}</a>`
      },
      table: renderTableInDiv,
    },
  })
  // Drawings become a part of the page. Screenshots are left out: each would add a tenth to the page's size.
  return markdown
    .parse(text.replace(TITLE_AND_SUMMARY, ''), { async: false })
    .replace(IMAGE, (_, source: string, attributes: string) =>
      source.endsWith('.svg') ? `<img src="${imageUrl(resolve(source))}"${attributes}>` : '',
    )
}

/** Turns the guide's chapters and the page's other documents into HTML while the page is built. */
export const guideHtmlPlugin = (): Plugin => ({
  name: 'guide-text',
  transform(text, id) {
    if (!id.endsWith('.md')) return null
    const html = renderMarkdownForPage(text, id)
    return { code: `export default ${JSON.stringify(html)}`, map: null, moduleType: 'js' }
  },
})

/** Returns the name that a file of the guide has on the exported site, without an extension. */
const siteName = (file: string): string => file.replace(/\.md$/, '').replace('README', 'index')

const GUIDE_DIRECTORY = join(REPOSITORY, 'docs/learning/guide')
const STILLS_DIRECTORY = join(import.meta.dirname, 'race/stills')

/** Embeds images, and keeps the links within the guide and to the web. Other links become plain text. */
const siteMarkdown = new Marked({
  walkTokens(token) {
    if (token.type === 'image' && !/^https?:/.test(token.href))
      token.href = imageUrl(join(GUIDE_DIRECTORY, token.href))
  },
  renderer: {
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens)
      const file = /^[\w-]+\.md/.exec(href)?.[0]
      if (file !== undefined) return `<a href="${siteName(file)}.html">${text}</a>`
      return /^https?:/.test(href) ? false : text // `false` selects Marked's own rendering.
    },
    table: renderTableInDiv,
  },
})

/** Turns a text of docs/learning/guide into HTML for the exported site. */
export const renderGuideMarkdownForSite = (text: string): string => siteMarkdown.parse(text, { async: false })

/** Returns the styles of the exported guide. It has no script, so it follows the system's dark mode. */
function siteStyles(): string {
  const read = (path: string) => readFileSync(join(import.meta.dirname, path), 'utf8')
  const drawing = read('drawing/drawing.css').replace(
    /:root\[data-theme="dark"\] (\{[^}]*\})/,
    '@media (prefers-color-scheme: dark) { :root $1 }',
  )
  return drawing + read('serve/site.css')
}

/** Writes what `catenary lab --export` needs: the guide's HTML and styles, and the races' stills. */
export const siteExportPlugin = (): Plugin => ({
  name: 'site-texts',
  apply: (_, { mode }) => mode === 'page',
  generateBundle() {
    const emit = (fileName: string, entries: readonly (readonly [string, unknown])[]) =>
      this.emitFile({ type: 'asset', fileName, source: JSON.stringify(Object.fromEntries(entries)) })
    const texts = readdirSync(GUIDE_DIRECTORY).flatMap((file) => {
      if (!file.endsWith('.md')) return []
      const text = readFileSync(join(GUIDE_DIRECTORY, file), 'utf8')
      return [
        [
          siteName(file),
          { title: /^# (.*)/.exec(text)?.[1] ?? file, html: renderGuideMarkdownForSite(text) },
        ] as const,
      ]
    })
    const stills = readdirSync(STILLS_DIRECTORY).map(
      (file) => [basename(file, '.jsonl'), readFileSync(join(STILLS_DIRECTORY, file), 'utf8')] as const,
    )
    emit('guide.json', texts)
    emit('stills.json', stills)
    this.emitFile({ type: 'asset', fileName: 'site.css', source: siteStyles() })
  },
})
