/**
 * A project's public/ lies here in the program, so that whatever carries a program carries its page. The name is one that
 * no program had before nodes served pages: a bin/public/ may hold anything.
 */
export const PAGE_FOLDER = 'hp-public'
