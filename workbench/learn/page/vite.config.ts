import { join } from 'node:path'
import { defineConfig, type Plugin } from 'vite'
import { guideHtmlPlugin, siteExportPlugin } from './guide-text.ts'

/**
 * Bundles the whole page into one file. Browsers refuse to load modules from a `file:` URL, so the script is
 * inlined as a classic script, and the styles are inlined too.
 */
function oneFile(): Plugin {
  return {
    name: 'one-file',
    enforce: 'post',
    generateBundle(_, bundle) {
      const texts = { css: '', js: '' }
      for (const [name, file] of Object.entries(bundle)) {
        if (file.type === 'chunk') texts.js += file.code
        // site.css stays a file, because the exported pages of the site link to it.
        else if (name.endsWith('.css') && name !== 'site.css') texts.css += String(file.source)
        else continue
        delete bundle[name]
      }
      const script = texts.js.replaceAll('</script', '<\\/script').replaceAll('<!--', '<\\!--')
      const html = bundle['index.html']
      if (html?.type !== 'asset') throw new Error('the page has no index.html')
      html.source = String(html.source)
        .replace(/\s*<script type="module"[^>]*><\/script>/, '')
        .replace(/\s*<link rel="(stylesheet|modulepreload)"[^>]*>/g, '')
        .replace('</head>', () => `<style>${texts.css}</style>\n</head>`)
        .replace('</body>', () => `<script>${script}</script>\n</body>`)
    },
  }
}

/** The pages, with the relative paths of their sources. */
const PAGES: Readonly<Record<string, string>> = {
  page: '.',
  'live-page': '../../console/ui',
  'student-page': 'ui/student',
}

/** Builds one page. `--mode` is the name of the page, and also of its folder in dist/. */
export default defineConfig(({ mode }) => ({
  root: join(import.meta.dirname, PAGES[mode] ?? '.'),
  base: './',
  plugins: [guideHtmlPlugin(), siteExportPlugin(), oneFile()],
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  build: {
    outDir: join(import.meta.dirname, '../../../dist', mode),
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: false,
    cssCodeSplit: false,
    reportCompressedSize: false,
    rolldownOptions: {
      output: { format: 'iife', codeSplitting: false },
      optimization: { inlineConst: { mode: 'all', pass: 3 } },
    },
  },
  logLevel: 'warn',
}))
