// The files of ../Dashboard/Page, compiled into the executable. SwiftPM's own `embedInCode` makes an
// array literal of each, which takes long to compile. The page loads whatever is listed under panels/.

#include "CDashboardPage.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const isthmus_page_file files[] = {
    {"actions.js", (const unsigned char[]){
#embed "../Dashboard/Page/actions.js" suffix(, 0)
    }},
    {"app.js", (const unsigned char[]){
#embed "../Dashboard/Page/app.js" suffix(, 0)
    }},
    {"canvas.js", (const unsigned char[]){
#embed "../Dashboard/Page/canvas.js" suffix(, 0)
    }},
    {"chart.js", (const unsigned char[]){
#embed "../Dashboard/Page/chart.js" suffix(, 0)
    }},
    {"dom.js", (const unsigned char[]){
#embed "../Dashboard/Page/dom.js" suffix(, 0)
    }},
    {"format.js", (const unsigned char[]){
#embed "../Dashboard/Page/format.js" suffix(, 0)
    }},
    {"frame.css", (const unsigned char[]){
#embed "../Dashboard/Page/frame.css" suffix(, 0)
    }},
    {"frame.js", (const unsigned char[]){
#embed "../Dashboard/Page/frame.js" suffix(, 0)
    }},
    {"index.html", (const unsigned char[]){
#embed "../Dashboard/Page/index.html" suffix(, 0)
    }},
    {"logo.svg", (const unsigned char[]){
#embed "../Dashboard/Page/logo.svg" suffix(, 0)
    }},
    {"parts.css", (const unsigned char[]){
#embed "../Dashboard/Page/parts.css" suffix(, 0)
    }},
    {"parts.js", (const unsigned char[]){
#embed "../Dashboard/Page/parts.js" suffix(, 0)
    }},
    {"route.js", (const unsigned char[]){
#embed "../Dashboard/Page/route.js" suffix(, 0)
    }},
    {"server.js", (const unsigned char[]){
#embed "../Dashboard/Page/server.js" suffix(, 0)
    }},
    {"timeline.js", (const unsigned char[]){
#embed "../Dashboard/Page/timeline.js" suffix(, 0)
    }},
    {"panels/actors.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/actors.js" suffix(, 0)
    }},
    {"panels/alerts.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/alerts.js" suffix(, 0)
    }},
    {"panels/backends.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/backends.js" suffix(, 0)
    }},
    {"panels/caches.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/caches.js" suffix(, 0)
    }},
    {"panels/functions.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/functions.js" suffix(, 0)
    }},
    {"panels/job.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/job.js" suffix(, 0)
    }},
    {"panels/jobs.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/jobs.js" suffix(, 0)
    }},
    {"panels/members.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/members.js" suffix(, 0)
    }},
    {"panels/metrics.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/metrics.js" suffix(, 0)
    }},
    {"panels/overview.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/overview.js" suffix(, 0)
    }},
    {"panels/queues.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/queues.js" suffix(, 0)
    }},
    {"panels/scaling.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/scaling.js" suffix(, 0)
    }},
    {"panels/schedules.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/schedules.js" suffix(, 0)
    }},
    {"panels/stores.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/stores.js" suffix(, 0)
    }},
    {"panels/stream.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/stream.js" suffix(, 0)
    }},
    {"panels/task.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/task.js" suffix(, 0)
    }},
    {"panels/tasks.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/tasks.js" suffix(, 0)
    }},
    {"panels/workers.js", (const unsigned char[]){
#embed "../Dashboard/Page/panels/workers.js" suffix(, 0)
    }},
};

long isthmus_page_file_count(void) { return sizeof files / sizeof files[0]; }

isthmus_page_file isthmus_page_file_at(long index) { return files[index]; }
