import { readdirSync, readFileSync } from 'node:fs'
import { basename, extname, join } from 'node:path'
import { Marked, Renderer, type Tokens } from 'marked'
import type { Plugin } from 'vite'

/** Matches a chapter's title and the summary line below it. The page displays both already. */
const TITLE_AND_SUMMARY = /^# .*\n\s*(\*[^*]+\*\n)?/

function table(this: Renderer, token: Tokens.Table): string {
  return `<div class="table">${Renderer.prototype.table.call(this, token)}</div>`
}

const pageMarkdown = new Marked({
  renderer: {
    /** Demote the text's headings, because the page has its own headings above them. */
    heading({ tokens, depth }) {
      return `<h${depth + 1}>${this.parser.parseInline(tokens)}</h${depth + 1}>\n`
    },
    /**
     * A link to a chapter stays within the page. A link to another file of the repository becomes plain text.
     */
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens)
      const chapter = /^(?:\.\/)?(\d\d-[a-z-]+)\.md/.exec(href)?.[1]
      if (chapter !== undefined) return `<a href="#${Number.parseInt(chapter, 10)}">${text}</a>`
      if (href.startsWith('zookeeper-in-depth.md')) return `<a href="#zookeeper-in-depth">${text}</a>`
      if (/^https?:/.test(href)) return `<a href="${href}" rel="noopener" target="_blank">${text}</a>`
      return `<span class="file-link" title="${href}">${text}</span>`
    },
    table,
  },
})

/** Turns the guide's chapters into HTML while the page is built. */
export const guideHtmlPlugin = (): Plugin => ({
  name: 'guide-text',
  transform(text, id) {
    if (!id.endsWith('.md')) return null
    const html = pageMarkdown.parse(text.replace(TITLE_AND_SUMMARY, ''), { async: false })
    return { code: `export default ${JSON.stringify(html)}`, map: null, moduleType: 'js' }
  },
})

const siteName = (file: string): string => file.replace(/\.md$/, '').replace('README', 'index')

const GUIDE_DIRECTORY = join(import.meta.dirname, '../../../docs/learning/guide')
const STILLS_DIRECTORY = join(import.meta.dirname, 'race/stills')

/** Returns an image of the repository as a URL that holds its bytes, so that the site needs no other file. */
function imageUrl(path: string): string {
  const type = extname(path).slice(1).replace('svg', 'svg+xml').replace('jpg', 'jpeg')
  return `data:image/${type};base64,${readFileSync(join(GUIDE_DIRECTORY, path), 'base64')}`
}

const siteMarkdown = new Marked({
  walkTokens(token) {
    if (token.type === 'image' && !/^https?:/.test(token.href)) token.href = imageUrl(token.href)
  },
  renderer: {
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens)
      const file = /^[\w-]+\.md/.exec(href)?.[0]
      if (file !== undefined) return `<a href="${siteName(file)}.html">${text}</a>`
      return /^https?:/.test(href) ? false : text
    },
    table,
  },
})

/** Turns a text of docs/learning/guide into HTML for the exported site. */
export const renderGuideMarkdownForSite = (text: string): string => siteMarkdown.parse(text, { async: false })

/** Returns the styles of the exported guide. It has no script, so the system chooses its colours. */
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
